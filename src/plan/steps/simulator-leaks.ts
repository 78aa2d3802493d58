/**
 * Decides which steps would let a simulator read a real secret, and so store it in plaintext. The secret may arrive
 * there, or be wrapped or encrypted under a key that the simulator holds. Plans, saved plans and continued runs all
 * ask here, with the devices file as it is at that time.
 */
import type { BoundDevice, DeviceSettings } from '../../device/adapter.ts';
import type { Playbook, Scope, Step, Template } from '../../playbook/model.ts';
import { mayRun, templateReferences } from './preview-arguments.ts';

export interface Leak {
  readonly step: Step;
  /** Names the remedies too. */
  readonly reason: string;
}

type Devices = ReadonlyMap<string, BoundDevice>;
type KnownDevices = Readonly<Record<string, DeviceSettings>>;

/** Arguments with these names carry a key or data, wrapped or in plaintext. */
const PAYLOAD = /^(wrapped-.*|material|content|sealed|data|from)$/;
/** The arguments with which a step on a file names the key that protects its content. */
const FILE_KEY = /^(old-)?key$/;

/** `known` has all entries of the devices file. */
export function simulatorLeaks(playbook: Playbook, devices: Devices, known: KnownDevices): readonly Leak[] {
  const steps = [...playbook.prepare, ...playbook.each, ...playbook.afterEach, ...playbook.finally];
  const inputsOf = (step: Step, names = /./): readonly Step[] =>
    Object.entries(step.with).flatMap(([name, value]) => (names.test(name) ? stepsNamed(value, steps) : []));
  /** The roles that take part in the step, or in a step on which it builds. */
  const rolesOf = (step: Step): readonly string[] => [step.target, ...inputsOf(step).flatMap(rolesOf)];
  /** The roles from which the payload of the step comes. Null stands for a file that no device has written. */
  const ownersOf = (step: Step): readonly (string | null)[] => {
    const sources = inputsOf(step, devices.has(step.target) ? PAYLOAD : FILE_KEY);
    if (sources.length > 0) return sources.flatMap(ownersOf);
    return [devices.has(step.target) && step.spec.role?.kind !== 'import' ? step.target : null];
  };
  const handlesSecret = (step: Step): boolean =>
    step.spec.role?.kind === 'wrap' ||
    (step.spec.exposes === 'plaintext' && step.spec.isForPeople !== true) ||
    Object.keys(step.with).some((name) => name.startsWith('wrapped-')) ||
    inputsOf(step, PAYLOAD).some(handlesSecret);
  return steps.filter(handlesSecret).flatMap((step) => {
    const [owner] = ownersOf(step).flatMap((role) => realOwner(devices.get(role ?? ''), known) ?? []);
    const [simulator] = rolesOf(step).flatMap((role) => refusingSimulator(devices.get(role), known) ?? []);
    return owner === undefined || simulator === undefined ? [] : [{ step, reason: `${owner}, and ${simulator}` }];
  });
}

const stepsNamed = (template: Template, steps: readonly Step[]): readonly Step[] =>
  templateReferences(template).flatMap((reference) =>
    reference.kind === 'step' ? steps.filter(({ id }) => id === reference.step) : [],
  );

const isFolder = ({ adapter }: DeviceSettings): boolean => adapter === 'parcel';

/**
 * Says why the secrets of this device count as real, or returns null. Files and folders do not show where their keys
 * come from, so they count as samples only if the devices file has nothing real.
 */
function realOwner(bound: BoundDevice | undefined, known: KnownDevices): string | null {
  if (bound !== undefined && !isFolder(bound.settings))
    return bound.description.trust === 'simulated' ? null : `${bound.settings.name} is real`;
  const real = Object.values(known).find((each) => each.driver !== 'simulated' && !isFolder(each));
  return real === undefined ? null : `the files may hold real keys, because ${real.name} is real`;
}

/** Says why the device must get no real secret, with the remedies, or returns null. */
function refusingSimulator(bound: BoundDevice | undefined, known: KnownDevices): string | null {
  if (bound === undefined) return null;
  const { settings, description } = bound;
  const name = description.trust === 'simulated' ? settings.name : description.simulatedOpener;
  if (name === undefined || known[name]?.acceptsRealKeys === true) return null;
  const consent = `"accepts-real-keys: true" to the entry of ${name}`;
  return name === settings.name
    ? `${name} is a simulator, which stores its keys in plaintext; describe the real device in the devices file, or, for test keys, add ${consent}`
    : `the simulator ${name} can open ${settings.name}, and stores its keys in plaintext; open a new folder on the real device. For test keys, add ${consent} instead, and open a new folder if that entry is at another site`;
}

/**
 * Returns why an item must not move, or, for a scope without an item, why the run must not start. The outputs of
 * previews decide nothing here, because the run may get others.
 */
export function leakIn(leaks: readonly Leak[], scope: Scope): string | undefined {
  const isItem = scope.key !== undefined || scope.item !== undefined;
  const isForItems = ({ block }: Step): boolean => block === 'each' || block === 'after-each';
  return leaks.find(({ step }) => isForItems(step) === isItem && mayRun(step, { ...scope, steps: {} }))?.reason;
}
