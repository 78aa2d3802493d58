/**
 * A device host around a simulated device: what the engine's process holds can be measured without the keys of the
 * device.
 */
import { serveParent } from '../src/adapters/pkcs11/host/serve-parent.ts';
import { driverOf } from '../src/operations/project/registry.ts';

serveParent(async (setup, pin) => {
  // The setup has a place for the path of a module only: here it is the settings.
  const values = JSON.parse(setup.modulePath) as Record<string, unknown>;
  const settings = { name: setup.name, adapter: setup.adapter, driver: 'simulated', values };
  return await (await driverOf(settings)).open(settings, {
    home: setup.home,
    retryPin: setup.retryPin,
    sessions: setup.sessions,
    secret: pin,
  });
});
