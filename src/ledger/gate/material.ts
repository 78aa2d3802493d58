/** The questions about key material that gate.ts asks. */
export { hasMaterial, readIfThere, refOn } from '../../proof/material.ts';
