/** The tables of the manual with the settings of every adapter and driver. */
import type { Adapter } from '../../src/device/adapter.ts';
import { HOST_SETTINGS } from '../../src/playbook/devices-file.ts';
import type { ObjectShape, Shape } from '../../src/primitives/schema/shape.ts';
import type { GeneratedFile } from './error-docs.ts';
import { withGeneratedParts } from './generated-parts.ts';
import { sentence, shapeTable } from './shape-table.ts';

const SIMULATED = 'simulated';

interface Driver {
  readonly adapter: Adapter;
  readonly name: string;
  readonly settings: ObjectShape;
}

export function generateDevicesFileDocs(adapters: Readonly<Record<string, Adapter>>): readonly GeneratedFile[] {
  const drivers = Object.values(adapters).flatMap((adapter) =>
    Object.entries(adapter.drivers).map(([name, { settings }]) => ({ adapter, name, settings })),
  );
  const real = drivers.filter(({ name }) => name !== SIMULATED);
  const simulated = drivers.filter(({ name }) => name === SIMULATED);
  const shared = sharedSettings(drivers);
  const sectionsOf = (chosen: readonly Driver[], page: string): string => {
    const links = new Map<Shape, string>([...shared].map(([shape, name]) => [shape, `[${name}](${page}#${name})`]));
    return chosen.map((driver, index) => driverSection(driver, chosen.slice(0, index), links)).join('\n\n');
  };
  return [
    withGeneratedParts('docs/migrate/connect.md', { host: shapeTable(HOST_SETTINGS, new Map(), 'setting') }),
    withGeneratedParts('docs/reference/settings.md', {
      drivers: sectionsOf(real, ''),
      shared: [...shared].map(sharedSection).join('\n\n'),
    }),
    withGeneratedParts('docs/devices/simulators.md', { simulated: sectionsOf(simulated, '../reference/settings.md') }),
  ];
}

const titleOf = ({ adapter, name }: Driver): string => `${adapter.name} with driver ${name}`;

const sharedSection = ([shape, name]: readonly [ObjectShape, string]): string =>
  `### ${name}\n\n${sentence(shape.description ?? '')}.\n\n${shapeTable(shape, new Map(), 'setting')}`;

/** A driver that has all settings of an earlier one refers to it. */
function driverSection(driver: Driver, earlier: readonly Driver[], sections: ReadonlyMap<Shape, string>): string {
  const { fields } = driver.settings;
  const heading = `### ${titleOf(driver)}\n\n`;
  const base = earlier.find((other) => Object.keys(other.settings.fields).every((name) => name in fields));
  if (base === undefined) return heading + shapeTable(driver.settings, sections, 'setting');
  const link = `[${titleOf(base)}](#${titleOf(base).replaceAll(' ', '-')})`;
  const added = Object.entries(fields).filter(([name, field]) => base.settings.fields[name] !== field);
  if (added.length === 0) return `${heading}This driver has the same settings as ${link}.`;
  const table = shapeTable({ kind: 'object', fields: Object.fromEntries(added) }, sections, 'setting');
  return `${heading}This driver has all settings of ${link}, and also these:\n\n${table}`;
}

/** Groups of settings that several drivers have, with their names. */
function sharedSettings(drivers: readonly Driver[]): Map<ObjectShape, string> {
  const seen = new Set<Shape>();
  const shared = new Map<ObjectShape, string>();
  for (const { settings } of drivers) {
    for (const [name, { shape }] of Object.entries(settings.fields)) {
      if (shape.kind === 'object' && seen.has(shape)) shared.set(shape, name);
      seen.add(shape);
    }
  }
  return shared;
}
