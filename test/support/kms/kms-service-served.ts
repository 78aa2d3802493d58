/** Starts `keyferry simulator serve kms` as users do, and runs Debian's aws program with it. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { PROGRAMS } from '../../../scripts/test-programs.mjs';
import { type CliResult, startCli } from '../cli/built-cli.ts';

const AWS_PLACES = PROGRAMS.find(({ debianPackage }) => debianPackage === 'awscli')?.places ?? [];
/** Another one may come first on PATH; these are where packages put it. */
const AWS = AWS_PLACES.find((path) => existsSync(path));

export interface ServedKms {
  /** The line of JSON that the command printed. */
  readonly facts: Readonly<Record<string, string>>;
  readonly pid: number;
  stop(signal: NodeJS.Signals): Promise<CliResult>;
}

export async function serveBuiltKms(args: readonly string[], { cwd }: { readonly cwd: string }): Promise<ServedKms> {
  const { child, result } = startCli(['simulator', 'serve', 'kms', ...args], {
    cwd,
    env: { AWS_ACCESS_KEY_ID: '', AWS_SECRET_ACCESS_KEY: '' },
  });
  const line = await new Promise<string>((resolve, reject) => {
    let text = '';
    child.stdout?.on('data', (part: string) => {
      text += part;
      if (text.includes('\n')) resolve(text.slice(0, text.indexOf('\n')));
    });
    void result.then(({ code, stderr }) => reject(new Error(`ended with ${code} before it was ready\n${stderr}`)));
  });
  return {
    facts: JSON.parse(line) as Record<string, string>,
    pid: child.pid ?? 0,
    stop: (signal) => {
      child.kill(signal);
      return result;
    },
  };
}

/**
 * Stands between keyferry and the served KMS, so that a test can look at keyferry, or stop it, while it waits for an
 * answer.
 */
export interface Gate {
  readonly url: string;
  /** Is called with each request to KMS. The request is passed on when the result resolves. `input` is its JSON. */
  look: (operation: string, input: string, region: string) => unknown;
  close(): void;
}

/** `elsewhere`: the services of other Regions. Each request goes to the Region for which it is signed. */
export async function openGate(
  { facts }: ServedKms,
  elsewhere: Readonly<Record<string, ServedKms>> = {},
): Promise<Gate> {
  const server = createServer(async (incoming, outgoing) => {
    const body = await buffer(incoming);
    const [, region = ''] = /Credential=[^/]+\/\d+\/([^/]+)\//.exec(incoming.headers.authorization ?? '') ?? [];
    await gate.look(String(incoming.headers['x-amz-target']).replace('TrentService.', ''), body.toString(), region);
    const { url = '' } = elsewhere[region]?.facts ?? facts;
    const forwarded = request(url, { method: incoming.method, headers: incoming.headers }, (answer) => {
      outgoing.writeHead(answer.statusCode ?? 500, answer.headers);
      answer.pipe(outgoing);
    });
    forwarded.end(body);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const gate: Gate = { url: `http://127.0.0.1:${port}`, look: () => undefined, close: () => server.close() };
  return gate;
}

export interface AwsResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** The credentials that AWS documents as an example. The served simulator knows them. */
export const CREDENTIALS = {
  AWS_ACCESS_KEY_ID: 'AKIAIOSFODNN7EXAMPLE',
  AWS_SECRET_ACCESS_KEY: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY',
};

/** Runs `aws kms …` in `home`, with nothing of this machine's configuration. */
export function aws(
  args: readonly string[],
  {
    url,
    home,
    env = {},
  }: { readonly url: string; readonly home: string; readonly env?: Readonly<Record<string, string>> },
): Promise<AwsResult> {
  if (AWS === undefined) throw new Error(`none of ${AWS_PLACES.join(', ')} is there: install awscli`);
  const environment = {
    ...{ PATH: '/usr/bin:/bin', HOME: home, LC_ALL: 'C.UTF-8', AWS_PAGER: '', AWS_EC2_METADATA_DISABLED: 'true' },
    ...{ AWS_DEFAULT_REGION: 'eu-west-1', AWS_DEFAULT_OUTPUT: 'json', ...CREDENTIALS, ...env },
  };
  return new Promise((resolve) => {
    execFile(AWS, ['--endpoint-url', url, 'kms', ...args], { cwd: home, env: environment }, (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code ?? -1), stdout, stderr });
    });
  });
}
