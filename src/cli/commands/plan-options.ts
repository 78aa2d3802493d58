/** The options of the command `plan`, for a playbook and for a migration. */
import type { ListOptions } from '../../operations/runs/ready-run.ts';

export interface PlanOptions extends ListOptions {
  readonly out?: string;
  readonly force: boolean;
  readonly override?: string | undefined;
  readonly fingerprint: boolean;
  readonly items: boolean;
  readonly verbose: boolean;
  /** The path of an HTML file to which the plan is also written. */
  readonly html?: string;
  /** `html`: only the page is written, to `out` or to stdout. */
  readonly format?: 'html';
  /** Set by `run --dry-run`. Absent: the playbook's concurrency. */
  readonly concurrency?: number;
}
