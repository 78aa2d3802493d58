/**
 * A copy with versions gets some settings after its material: the limits on old versions when the owner raises them,
 * and the automatic rotation at the cut-over. `migrate` sets both, so nobody is asked to accept their loss.
 */
import { LATER_SETTINGS, lackedBy, withoutRestrictions } from '../../primitives/keys/restrictions.ts';
import { type Answer, met, notConcerned, open } from '../answers.ts';
import type { Remedies } from '../assessment/dossier.ts';
import { isUnseen, type KeyAtRisk } from '../at-risk.ts';
import { withoutFact } from '../copy/unknown-facts.ts';
import { isSetLater } from '../substitutes/withdrawn-version.ts';

export async function laterSettings(key: KeyAtRisk): Promise<Answer> {
  const { stays, old, copy, noun, search } = key;
  if (copy === undefined || noun === 'successor') return notConcerned('no-later-setting');
  const wanted = withoutRestrictions(
    old.record.restrictions ?? {},
    (name) => !isSetLater(name, old.bound, copy.holder),
  );
  if (Object.keys(wanted).length === 0) return notConcerned('no-later-setting');
  if (isUnseen(key)) return met(stays.leftToRun());
  const present = await copy.restrictions();
  if (present.state === 'unknown')
    return withoutFact(key, copy, present, { fact: 'the settings of a copy', finding: 'unset-limit' });

  const lacked = lackedBy(present.value, wanted);
  const due = lacked.filter((name) => !search.allowedLosses?.includes(name));
  if (lacked.length === 0) return met(stays.shownBy(copy, 'a copy with these settings'));
  if (due.length === 0) return met(stays.consent(lacked));
  const limits = due.filter((name) => LATER_SETTINGS[name] === 'limits');
  if (limits.length === 0)
    return open('unstarted-rotation', `its copy ${copy.place} gets its automatic rotation with migrate --cut-over`);
  const what = limits.includes('min-decryption-version') ? 'accepts' : 'protects new data with';
  return open(
    'unset-limit',
    `its copy ${copy.place} ${what} this version, which ${old.bound.settings.name} refuses; ` +
      `keyferry migrate sets the limit there, unless allow_lost has ${limits.join(',')}`,
  );
}

export const SETTING_REMEDIES: Remedies = {
  'unset-limit': (_objection, { attempt }) => (attempt === undefined ? 'limits' : 'decision'),
};
