import type { Playbook } from '../playbook/model.ts';
import { entriesOf, fieldOf, fromJson, itemsOf, type SourceNode, textOf } from '../playbook/source-tree.ts';

/** Returns the actions that an unchecked playbook names. The built-in comparison of keys needs no job. */
export function actionsIn(node: SourceNode | undefined): readonly string[] {
  const [target, action] = textOf(fieldOf(node, 'do'))?.split('.') ?? [];
  const below = [...itemsOf(node), ...entriesOf(node).map(({ value }) => value)].flatMap(actionsIn);
  return action === undefined || target === 'verify' ? below : [action, ...below];
}

export const actionsOf = ({ document, name }: Playbook): readonly string[] => actionsIn(fromJson(document, name));
