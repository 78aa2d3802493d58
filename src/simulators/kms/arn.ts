/** The account and Region of a simulated service, and the ARNs of what is in them. */
import { partitionOf } from '../../primitives/encoding/aws-partitions.ts';

export interface AccountRegion {
  readonly account: string;
  readonly region: string;
  /** Another account whose principals count as those of this account in key policies. */
  readonly policyAccount?: string | undefined;
}

const arnOf = ({ account, region }: AccountRegion, resource: string): string =>
  `arn:${partitionOf(region).id}:kms:${region}:${account}:${resource}`;
export const keyArn = (place: AccountRegion, id: string): string => arnOf(place, `key/${id}`);
export const aliasArn = (place: AccountRegion, name: string): string => arnOf(place, name);
/** The account as a principal. It stands for everybody in the account who has IAM permissions. */
export const accountArn = (place: AccountRegion): string => iamArn(place, 'root');
export const iamArn = ({ account, region }: AccountRegion, principal: string): string =>
  `arn:${partitionOf(region).id}:iam::${account}:${principal}`;
