/**
 * Moves keys as people do it without keyferry: a shell loop over OpenSC's pkcs11-tool. Both tokens already have the
 * same wrapping key.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SOFTHSM_MODULE } from '../test/support/modules/softhsm.ts';
import { BENCH_PIN, makeSoftHsmTokens } from './softhsm-tokens.ts';
import type { Stopwatch, Times } from './stopwatch.ts';

const TOOL = `
set -eu
tool() { token=$1; shift; pkcs11-tool --module "$MODULE" --token-label "$token" --login --pin "$PIN" "$@"; }
`;

const PREPARE = `${TOOL}
for token in source target; do
  tool "$token" --write-object wrapping-key --type secrkey --key-type AES:32 --id ff --usage-wrap
done
`;

const MOVE = `${TOOL}
index=0
while [ "$index" -lt "$COUNT" ]; do
  id=$(printf %08x "$index")
  tool source --wrap --mechanism AES-KEY-WRAP --id ff --application-id "$id" --output-file wrapped
  tool target --unwrap --mechanism AES-KEY-WRAP --id ff --input-file wrapped --key-type AES: --sensitive \\
    --application-id "$id" --application-label "payments-$index"
  index=$((index + 1))
done
`;

export async function runByHandLoop(count: number, parentDir: string, stopwatch: Stopwatch): Promise<Times> {
  const dir = mkdtempSync(join(parentDir, 'by-hand-'));
  try {
    const conf = makeSoftHsmTokens(dir, count);
    writeFileSync(join(dir, 'wrapping-key'), randomBytes(32));
    const settings = { SOFTHSM2_CONF: conf, MODULE: SOFTHSM_MODULE, PIN: BENCH_PIN, COUNT: String(count) };
    const env = { ...process.env, ...settings };
    execFileSync('sh', ['-c', PREPARE], { cwd: dir, env, stdio: 'pipe' });
    return await stopwatch.time(['sh', '-c', MOVE], dir, env);
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
}
