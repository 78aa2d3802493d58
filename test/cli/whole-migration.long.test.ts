import { test } from 'vitest';
import { sized } from '../support/sizes.ts';
import { playWholeMigration } from '../support/whole-migration.ts';

test('all screens and pages tell the same about a whole migration', () =>
  playWholeMigration(sized({ keys: 80, staying: 9 }, { keys: 800, staying: 90 })));
