/** Finds the partition of an AWS Region. */

/**
 * A partition is a group of AWS Regions with its own ARNs and domains. The values come from the endpoint rules of the
 * AWS SDK:
 * https://github.com/aws/aws-sdk-js-v3/blob/main/packages-internal/core/src/submodules/client/util-endpoints/lib/aws/partitions.json
 */
interface Partition {
  /** The second part of every ARN. */
  readonly id: string;
  /** The names of its Regions begin with this text. */
  readonly prefix: string;
  readonly domains: readonly string[];
}

const AWS: Partition = { id: 'aws', prefix: '', domains: ['amazonaws.com', 'api.aws'] };

const OTHERS: readonly Partition[] = [
  { id: 'aws-cn', prefix: 'cn-', domains: ['amazonaws.com.cn', 'api.amazonwebservices.com.cn'] },
  { id: 'aws-us-gov', prefix: 'us-gov-', domains: ['amazonaws.com', 'api.aws'] },
  { id: 'aws-eusc', prefix: 'eusc-', domains: ['amazonaws.eu', 'api.amazonwebservices.eu'] },
  { id: 'aws-iso', prefix: 'us-iso-', domains: ['c2s.ic.gov', 'api.aws.ic.gov'] },
  { id: 'aws-iso-b', prefix: 'us-isob-', domains: ['sc2s.sgov.gov', 'api.aws.scloud'] },
  { id: 'aws-iso-e', prefix: 'eu-isoe-', domains: ['cloud.adc-e.uk', 'api.cloud-aws.adc-e.uk'] },
  { id: 'aws-iso-f', prefix: 'us-isof-', domains: ['csp.hci.ic.gov', 'api.aws.hci.ic.gov'] },
];

export const partitionOf = (region: string): Partition => OTHERS.find(({ prefix }) => region.startsWith(prefix)) ?? AWS;
