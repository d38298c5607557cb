// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A gRPC client of the COSI state service. It has the same `State` interface and rules as the
 * in-process state.
 *
 * @module
 */

import { type Clock, systemClock } from "../../base/clock.ts";
import { CodedError, codeOf, type ErrorCode } from "../../base/errors.ts";
import type { Channel } from "../../rpc/channel.ts";
import type { Calls } from "../../rpc/client.ts";
import type { Kind } from "../resource.ts";
import { BYTES, joinPieces, ProtoReader, VARINT } from "../state/proto_bytes.ts";
import { RawResource } from "../state/raw_resource.ts";
import {
  writeGetRequest,
  writeListRequest,
  writeRefRequest,
  writeWriteRequest,
} from "./request_wire.ts";
import { openRemoteWatch } from "./remote_watch.ts";
import type { State, WatchKindOptions } from "../state/state.ts";

export interface RemoteStateOptions {
  readonly clock?: Clock;
}

type Renames = Partial<Record<ErrorCode, ErrorCode>>;

// The meaning of these gRPC codes depends on the method. Other codes are kept.
const ON_CREATE: Renames = { permissionDenied: "ownerConflict" };
const ON_UPDATE: Renames = {
  permissionDenied: "ownerConflict",
  failedPrecondition: "conflict",
  invalidArgument: "phaseConflict",
};
const ON_REMOVAL: Renames = { permissionDenied: "ownerConflict", failedPrecondition: "conflict" };

/** A state on a server, with the channel to that server's other services. */
export interface RemoteState extends State {
  readonly channel: Calls;
}

/** The channel of a remote state, or of a copy of one. */
export function channelOf(state: State & Partial<RemoteState>): Calls {
  if (state.channel === undefined) throw new TypeError("The state is not that of a server");
  return state.channel;
}

/** Creates a `State` that calls the `cosi.resource.State` service over a channel. */
export function createRemoteState(channel: Channel, options: RemoteStateOptions = {}): RemoteState {
  const { clock = systemClock } = options;
  const call = async (
    method: string,
    request: Uint8Array,
    renames: Renames,
    signal?: AbortSignal,
  ): Promise<Uint8Array> => {
    try {
      return await channel.rawCall(path(method), request, signal === undefined ? {} : { signal });
    } catch (error) {
      throw renamed(error, renames);
    }
  };
  const watch = (target: Kind & { readonly id?: string }, watchOptions: WatchKindOptions) =>
    openRemoteWatch({
      open: (request) => {
        const stream = channel.rawStream(path("Watch"), { signal: watchOptions.signal });
        void stream.send(request);
        stream.end();
        return stream;
      },
      target,
      options: watchOptions,
      clock,
    });
  return {
    channel,
    async get(ref) {
      return resourceIn(await call("Get", writeGetRequest(ref), {}));
    },
    async list(kind, selection = {}) {
      const resources: RawResource[] = [];
      const stream = channel.rawStream(path("List"));
      void stream.send(writeListRequest(kind, selection));
      stream.end();
      for await (const reply of stream.messages) resources.push(resourceIn(reply));
      return resources;
    },
    async create(draft, { owner } = {}) {
      const request = writeWriteRequest(draft, 1, owner === undefined ? {} : { owner });
      return resourceIn(await call("Create", request, ON_CREATE));
    },
    async update(draft, updateOptions = {}) {
      const request = writeWriteRequest(draft, 2, updateOptions);
      return resourceIn(await call("Update", request, ON_UPDATE));
    },
    async teardown(ref, { owner = "" } = {}) {
      return isReady(await call("Teardown", writeRefRequest(ref, owner), ON_REMOVAL));
    },
    async destroy(ref, { owner = "" } = {}) {
      await call("Destroy", writeRefRequest(ref, owner), ON_REMOVAL);
    },
    async teardownAndDestroy(ref, { owner = "", signal } = {}) {
      const request = writeRefRequest(ref, owner);
      await call("TeardownAndDestroy", request, ON_REMOVAL, signal);
    },
    watch: ({ namespace, type, id }, watchOptions) => watch({ namespace, type, id }, watchOptions),
    watchKind: ({ namespace, type }, watchOptions) => watch({ namespace, type }, watchOptions),
  };
}

function path(method: string): string {
  return `/cosi.resource.State/${method}`;
}

function renamed(error: unknown, renames: Renames): unknown {
  const code = codeOf(error);
  const name = code && renames[code];
  if (name === undefined) return error;
  return new CodedError(name, (error as CodedError).message, { cause: error });
}

/** The resource in field 1 of a reply. */
function resourceIn(reply: Uint8Array): RawResource {
  const reader = new ProtoReader(reply);
  let resource: Uint8Array | undefined;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | BYTES)) resource = joinPieces(resource, reader.bytes());
    else reader.skip(tag);
  }
  if (resource !== undefined) return RawResource.fromWire(resource);
  throw new CodedError("internal", "The server's response contains no resource");
}

/** Reads `destroy_ready` from a Teardown response. */
function isReady(reply: Uint8Array): boolean {
  const reader = new ProtoReader(reply);
  let ready = false;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === (1 << 3 | VARINT)) ready = reader.varint() !== 0;
    else reader.skip(tag);
  }
  return ready;
}
