import { test } from 'vitest';
import { sized } from '../support/sizes.ts';
import { playWholeMigration } from '../support/whole-migration.ts';

test('all screens and pages tell the same about a whole migration', () =>
  playWholeMigration(sized({ keys: 40, staying: 5 }, { keys: 800, staying: 90 })));
