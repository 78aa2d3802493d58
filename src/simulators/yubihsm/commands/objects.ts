/**
 * Commands for objects of all types: list, describe, read the public key, delete. This file also has the code that all
 * commands for creating objects share.
 */
import { isAsymmetric, isOpaque, isRsa, isTemplate } from '../../../adapters/yubihsm/wire/algorithms.ts';
import { type ByteReader, ByteWriter } from '../../../adapters/yubihsm/wire/bytes.ts';
import { type CapabilityName, deleteCapability } from '../../../adapters/yubihsm/wire/capabilities.ts';
import { COMMAND, type FirmwareVersion } from '../../../adapters/yubihsm/wire/frame.ts';
import {
  encodeObjectInfo,
  OBJECT_TYPE,
  type ObjectHeader,
  ORIGIN,
  readObjectHeader,
} from '../../../adapters/yubihsm/wire/objects.ts';
import { type CommandContext, type CommandHandler, idReply, NOTHING, refuse } from '../command-context.ts';
import { hasDelegated, infoOf, type StoredObject } from '../device-state.ts';
import { publicKeyOf } from '../key-material.ts';

type Filter = (object: StoredObject) => boolean;

/** An object matches a filter for domains or capabilities if it has at least one of them. */
function readFilter(request: ByteReader): Filter {
  switch (request.u8()) {
    case 1: {
      const id = request.u16();
      return (object) => object.id === id;
    }
    case 2: {
      const type = request.u8();
      return (object) => object.type === type;
    }
    case 3: {
      const domains = request.u16();
      return (object) => (object.domains & domains) !== 0;
    }
    case 4: {
      const capabilities = request.u64();
      return (object) => (object.capabilities & capabilities) !== 0n;
    }
    case 5: {
      const algorithm = request.u8();
      return (object) => object.algorithm === algorithm;
    }
    case 6: {
      const label = request.label();
      return (object) => Buffer.compare(object.label, label) === 0;
    }
    default:
      return refuse('invalid-data');
  }
}

export const listObjects: CommandHandler = {
  code: COMMAND['list-objects'],
  run: (request, context) => {
    const filters: Filter[] = [];
    while (request.remaining > 0) filters.push(readFilter(request));
    const writer = new ByteWriter();
    for (const object of context.visibleObjects()) {
      if (filters.every((matches) => matches(object))) writer.u16(object.id).u8(object.type).u8(object.sequence);
    }
    return writer.toBytes();
  },
};

export const getObjectInfo: CommandHandler = {
  code: COMMAND['get-object-info'],
  run: (request, context) => {
    const id = request.u16();
    const type = request.u8();
    request.end();
    return encodeObjectInfo(infoOf(context.object(type, id)));
  },
};

const hasPublicKey = (object: StoredObject): boolean =>
  object.type === OBJECT_TYPE['asymmetric-key'] ? isAsymmetric(object.algorithm) : isRsa(object.algorithm);

const PUBLIC_KEY_TYPES: readonly number[] = [
  OBJECT_TYPE['asymmetric-key'],
  OBJECT_TYPE['wrap-key'],
  OBJECT_TYPE['public-wrap-key'],
];

export const getPublicKey: CommandHandler = {
  code: COMMAND['get-public-key'],
  run: (request, context) => {
    const id = request.u16();
    const type = request.remaining === 0 ? OBJECT_TYPE['asymmetric-key'] : request.u8();
    request.end();
    if (!PUBLIC_KEY_TYPES.includes(type)) refuse('invalid-data');
    const object = context.object(type, id);
    if (!hasPublicKey(object)) refuse('invalid-data');
    return new ByteWriter().u8(object.algorithm).bytes(publicKeyOf(object)).toBytes();
  },
};

/** The session needs the delete capability of the object's type. The object's own capabilities do not matter. */
export const deleteObject: CommandHandler = {
  code: COMMAND['delete-object'],
  run: (request, context) => {
    const id = request.u16();
    const type = request.u8();
    request.end();
    const capability = deleteCapability(type);
    if (capability === undefined) return refuse('invalid-data');
    context.requireOnSession(capability);
    context.remove(context.object(type, id));
    return NOTHING;
  },
};

/** Creates the key material from the rest of the request. Null if it is not valid for the algorithm. */
type Material = (algorithm: number, rest: ByteReader) => Uint8Array | null | Promise<Uint8Array | null>;

export interface Creation {
  readonly code: number;
  readonly capability: CapabilityName;
  readonly type: number;
  readonly origin: number;
  isOfType(algorithm: number, firmware: FirmwareVersion): boolean;
  readonly material: Material;
}

/** Creates a command that reads the object header, the delegated capabilities if the type has them, and the key. */
export function creation(spec: Creation): CommandHandler {
  return {
    code: spec.code,
    capability: spec.capability,
    run: async (request, context) => {
      const header = readObjectHeader(request);
      const delegated = hasDelegated(spec.type) ? request.u64() : 0n;
      if (!spec.isOfType(header.algorithm, context.firmware)) refuse('invalid-data');
      const id = context.admit({ ...header, type: spec.type, delegated });
      return await store(spec, { ...header, id, delegated }, request, context);
    },
  };
}

interface Admitted extends ObjectHeader {
  readonly delegated: bigint;
}

async function store(
  { type, origin, material: createMaterial }: Creation,
  admitted: Admitted,
  rest: ByteReader,
  context: CommandContext,
): Promise<Uint8Array> {
  const material = await createMaterial(admitted.algorithm, rest);
  if (material === null) return refuse('invalid-data');
  rest.end();
  return idReply(context.store({ ...admitted, type, origin, material }).id);
}

export const generatedOrigin = { origin: ORIGIN.generated } as const;
export const importedOrigin = { origin: ORIGIN.imported } as const;

/** Reads a key of exactly `bytes` bytes. Refuses a request of another length. */
export function keyOf(rest: ByteReader, bytes: number | undefined): Uint8Array {
  if (bytes === undefined) return refuse('invalid-data');
  return rest.remaining === bytes ? rest.bytes(bytes) : refuse('wrong-length');
}

/** The opaque object with id 0 is the certificate of the device's own attestation key. */
const ATTESTATION_CERTIFICATE_ID = 0;

const wholeRest = (_algorithm: number, rest: ByteReader): Uint8Array =>
  rest.remaining === 0 ? refuse('wrong-length') : rest.rest();

const putOpaque = creation({
  ...importedOrigin,
  type: OBJECT_TYPE.opaque,
  isOfType: isOpaque,
  code: COMMAND['put-opaque'],
  capability: 'put-opaque',
  material: wholeRest,
});

/**
 * Only the session needs the capability get-opaque. Yubico's own device tests read objects that have no capabilities.
 */
const getOpaque: CommandHandler = {
  code: COMMAND['get-opaque'],
  capability: 'get-opaque',
  run: (request, context) => {
    const id = request.u16();
    request.end();
    if (id === ATTESTATION_CERTIFICATE_ID)
      return context.state.identity?.attestationCertificate ?? refuse('object-not-found');
    return context.object(OBJECT_TYPE.opaque, id).material;
  },
};

/** The simulated device stores templates like opaque objects and never reads their content. */
const putTemplate = creation({
  ...importedOrigin,
  type: OBJECT_TYPE.template,
  isOfType: isTemplate,
  code: COMMAND['put-template'],
  capability: 'put-template',
  material: wholeRest,
});

const getTemplate: CommandHandler = {
  code: COMMAND['get-template'],
  capability: 'get-template',
  run: (request, context) => {
    const id = request.u16();
    request.end();
    return context.object(OBJECT_TYPE.template, id).material;
  },
};

export const OPAQUE_COMMANDS: readonly CommandHandler[] = [putOpaque, getOpaque, putTemplate, getTemplate];
