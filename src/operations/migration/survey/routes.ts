/** The routes among which a survey chooses for each key. */

/** All routes. Routes that cause work for people come first, because reports list them in this order. */
export const SURVEY_ROUTES = {
  decide: 'needs a decision',
  're-issue': 'replace, and certify the new key',
  're-encrypt': 'replace, and re-encrypt the data',
  clone: "copy with the vendor's tool",
  'move-pair': 'moves as a key pair',
  move: 'moves as a secret key',
  nothing: 'nothing to do',
} as const;

export type SurveyRoute = keyof typeof SURVEY_ROUTES;

export interface Choice {
  readonly route: SurveyRoute;
  readonly reason: string;
  /** Only if the reason names a playbook: the part of it that the route does not say. It may be empty. */
  readonly brief?: string | undefined;
  /** Name of the device that the key can go to. */
  readonly to?: string;
  /** The name of the playbook that moves or replaces the key, or the vendor's command that copies it. */
  readonly by?: string;
  /** Set if no playbook can move a key of this kind. type: the destination itself says that it needs a successor. */
  readonly refused?: 'type' | 'kind';
  /** True if the key could move under another name. */
  readonly needsName?: true;
}
