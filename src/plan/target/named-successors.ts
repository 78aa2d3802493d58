/**
 * A DNSSEC signer or a CA generates its new key itself. The column `adopt-successor` of a list names that key on the
 * target. The old key then never gets a generated successor, and waits as long as the named key does not exist.
 */
import type { BoundDevice } from '../../device/adapter.ts';
import type { Gate } from '../../gate/gate.ts';
import { hasName } from '../../primitives/keys/key-name.ts';
import { inWords, type KeyRecord, type Locator, locatorName } from '../../primitives/keys/key-record.ts';
import { groupBy } from '../../primitives/lists-by-key.ts';
import type { Ledger } from '../../records/ledger/ledger.ts';
import { namedSuccessorIn } from '../../records/plans/key-list.ts';
import type { Candidate } from '../decide-items.ts';
import { generatingDevices, type PreviewContext } from '../steps/step-preview.ts';
import { recordedSuccessor } from './namesakes.ts';
import { newNameOf } from './new-names.ts';

const IS_COPIED =
  'its row names a key under adopt-successor, but it is exportable, so it gets a copy and no successor; empty that cell';

const nameIn = ({ source }: Candidate): string | undefined =>
  source.kind === 'key' && source.record.class !== 'public' ? namedSuccessorIn(source) : undefined;

/** Gives each key with a named successor the name of that key, or the reason why it is skipped or blocked. */
export async function withNamedSuccessors(
  candidates: readonly Candidate[],
  context: PreviewContext,
): Promise<readonly Candidate[]> {
  const named = candidates.filter((each) => nameIn(each) !== undefined && each.problem === undefined);
  if (named.length === 0) return candidates;
  const { gate, playbook } = context;
  const target = generatingDevices(context)?.target;
  const changes = new Map<Candidate, Partial<Candidate>>();
  if (target !== undefined && gate !== undefined) {
    const owners = ownersOn(target, gate.ledger);
    const keys = new Map<Candidate, Locator>();
    for (const candidate of named) {
      const { locator, ...change } = await findNamed(candidate, { target, gate, owners });
      changes.set(candidate, change);
      if (locator !== undefined) keys.set(candidate, locator);
    }
    for (const [, rivals] of groupBy(keys, ([, key]) => locatorName(key)))
      for (const [candidate] of rivals.length > 1 ? rivals : [])
        changes.set(candidate, {
          problem: 'another row names the same key under adopt-successor; correct one of them',
        });
  } else if (playbook.each.some(({ spec }) => spec.establishes === 'copy' || spec.establishes === 'service-copy')) {
    for (const candidate of named) changes.set(candidate, { problem: IS_COPIED });
  }
  return candidates.map((each) => (changes.has(each) ? { ...each, ...changes.get(each) } : each));
}

interface Search {
  readonly target: BoundDevice;
  readonly gate: Gate;
  /** Maps the copies and successors on the target to their old keys, by `locatorName`. */
  readonly owners: ReadonlyMap<string, Locator>;
}

function ownersOn({ description }: BoundDevice, ledger: Ledger): Search['owners'] {
  const owners = new Map<string, Locator>();
  for (const { arrivals, locator: old } of ledger.whereabouts.keys())
    for (const { locator, state } of arrivals)
      if (state === 'holds' && locator.serial === description.serial) owners.set(locatorName(locator), old);
  return owners;
}

async function findNamed(
  candidate: Candidate,
  search: Search,
): Promise<Partial<Candidate> & { readonly locator?: Locator }> {
  const [{ source }, name = ''] = [candidate, nameIn(candidate)];
  if (source.kind !== 'key') return {};
  const { target, gate, owners } = search;
  const { record } = source;
  const device = target.settings.name;
  const [key, other] = (await gate.keysNamed(target.role, name)).filter((each) => each.class === record.class);
  if (key === undefined)
    return {
      skip: `waits until ${device} has the ${record.class} key "${name}" that its row names under adopt-successor`,
    };
  if (other !== undefined)
    return {
      problem: `several keys on ${device} are called "${name}"; name its successor by its id under adopt-successor`,
    };
  const owner = owners.get(locatorName(key));
  if (owner !== undefined && locatorName(owner) !== locatorName(record.locator))
    return { problem: `the key "${name}" under adopt-successor already stands for the ${inWords(owner)}` };
  const former = await recordedSuccessor(gate.ledger, record, target);
  const newName = newNameOf(record.locator, key);
  if (former === null || hasName(former.locator, name)) return { locator: key, source: { ...source, newName } };
  const ownFiles = former.locator.label === key.label && ({ ...newName, id: key.id, hasIdInFileNames: true } as const);
  const verdict = aboutFormer(record, former.locator, search);
  return { locator: key, source: { ...source, newName: ownFiles || newName }, ...verdict };
}

/** Says whether the named key may take the place of a successor that the old key has already. */
function aboutFormer(old: KeyRecord, former: Locator, { target, gate }: Search): Partial<Candidate> {
  const [key, device] = [`the ${inWords(former)}`, target.settings.name];
  const hasIt = `it has a successor on ${device} already, ${key}`;
  if (old.class !== 'private')
    return { problem: `${hasIt}, and data may be encrypted under that key; empty its cell under adopt-successor` };
  if (gate.ledger.filesOf(old).some(({ place }) => place !== 'old'))
    return {
      problem: `${hasIt}, under which listed files are encrypted; roll their runs back, or empty its cell under adopt-successor`,
    };
  return { note: `its former successor, ${key}, stays on ${device}; delete that key by hand if nobody uses it` };
}
