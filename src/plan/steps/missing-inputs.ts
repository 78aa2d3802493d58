/** Devices give advice with the inputs of the shipped playbooks. Other playbooks may have only the arguments. */
import type { Playbook } from '../../playbook/model.ts';

/** The advice may also be to run to-hsm, which has all these inputs. */
const ADVISED_INPUT =
  /(?<!to-hsm )-i (extractable|keep|allow_lost|allow_undeletable|allow_disabled|domains)=([\w,-]*\w)/g;

/** Replaces each input that the playbook does not declare with the argument for which it stands. */
export function withoutMissingInputs(advice: string, { inputs, file }: Playbook): string {
  if (file?.isShipped !== false) return advice;
  return advice.replace(ADVISED_INPUT, (option, name: string, value: string) => {
    if (Object.hasOwn(inputs, name)) return option;
    const argument = `${name.replace('_', '-')}: ${value}`;
    return `"${name === 'extractable' ? `attributes: { ${argument} }` : argument}" in the playbook`;
  });
}
