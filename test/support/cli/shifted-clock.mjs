/** Lets the clock of a process begin at the time in the parameter `now`, in milliseconds since the epoch. */
const RealDate = Date;
const shift = Number(new URL(import.meta.url).searchParams.get('now')) - RealDate.now();
const now = () => RealDate.now() + shift;

globalThis.Date = new Proxy(RealDate, {
  construct: (target, args) => (args.length === 0 ? new target(now()) : new target(...args)),
  get: (target, name) => (name === 'now' ? now : target[name]),
});
