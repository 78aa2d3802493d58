/** Names the adapter of a device, and its driver if that has another name. */
export const deviceKind = ({ adapter, driver }: { readonly adapter: string; readonly driver: string }): string =>
  adapter === driver ? adapter : `${adapter} (${driver} driver)`;
