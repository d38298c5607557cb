// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { create, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../lib/base/errors.ts";
import { silentLogger } from "../lib/base/log.ts";
import { MachineService } from "../proto/gen/talos/machine_pb.ts";
import { MembershipStatusSpecSchema } from "../proto/gen/talos/resource/etcd_pb.ts";
import { createChannel, createClient } from "../lib/rpc/client.ts";
import { implementService } from "../lib/rpc/grpc/service.ts";
import { createRpcServer } from "../lib/rpc/server.ts";
import { dialTcp, listenTcp } from "../lib/rpc/stream/tcp.ts";
import type { OpenDedicatedSession } from "./dedicated_session.ts";
import { createEtcdDiskApi } from "./etcd_disk.ts";

type Api = Parameters<typeof createEtcdDiskApi>[1];
type Session = Awaited<ReturnType<OpenDedicatedSession>>;
type Target = Parameters<OpenDedicatedSession>[0];

/** Takes a snapshot of a machine. Returns its text, and the encoding of each request. */
async function takeSnapshot(hasGzip: boolean): Promise<[string, (string | undefined)[]]> {
  const encodings: (string | undefined)[] = [];
  const service = implementService(MachineService, {
    etcdSnapshot: async function* (_request, call) {
      encodings.push(call.requestEncoding);
      if (call.requestEncoding && !hasGzip) throw new CodedError("unimplemented", "no gzip");
      call.compressReplies(call.requestEncoding === "gzip");
      for (const text of ["first ", "second"]) yield { bytes: Buffer.from(text) };
    },
  });
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({ services: [service], log: silentLogger });
  const serving = server.serve(listener);
  const channel = createChannel({
    authority: "machine",
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: listener.port, signal }),
  });
  const session = { machine: createClient(MachineService, channel), [Symbol.dispose]() {} };
  const api = createEtcdDiskApi(() => Promise.resolve(session as Session), {} as Api);
  try {
    const pieces = await Array.fromAsync(api.snapshot({} as Target, new AbortController().signal));
    return [Buffer.concat(pieces).toString(), encodings];
  } finally {
    channel.close();
    listener.close();
    await server.drain(0);
    await serving;
  }
}

Deno.test("a snapshot is requested with gzip, and without it from a machine that has none", async () => {
  deepStrictEqual(await takeSnapshot(true), ["first second", ["gzip"]]);
  deepStrictEqual(await takeSnapshot(false), ["first second", ["gzip", undefined]]);
});

/** The state of a machine without data, which has this etcd service and this membership status. */
async function inspectEmpty(
  service: string | undefined,
  membership?: { readonly phase: number; readonly memberId?: string },
): Promise<string> {
  const services = service === undefined ? [] : [{ id: "etcd", state: service }];
  const protoSpec = membership &&
    toBinary(MembershipStatusSpecSchema, create(MembershipStatusSpecSchema, membership));
  const session: unknown = {
    machine: {
      version: () => Promise.resolve({ messages: [] }),
      serviceList: () => Promise.resolve({ messages: [{ services }] }),
    },
    state: {
      get: () =>
        protoSpec
          ? Promise.resolve({ resource: { spec: { protoSpec } } })
          : Promise.reject(new CodedError("permissionDenied", "resource type is not supported")),
    },
    [Symbol.dispose]() {},
  };
  const api = createEtcdDiskApi(() => Promise.resolve(session as Session), {
    hasEtcdData: () => Promise.resolve(false),
    etcdLeave: () => Promise.resolve(),
  });
  return (await api.inspect({} as Target, new AbortController().signal)).state;
}

Deno.test("a machine without data is empty only while it accepts a bootstrap", async () => {
  const [preparing, joining, member, left] = [0, 1, 3, 5];
  const cases = [
    ["Preparing", undefined, "empty"],
    ["Finished", undefined, "stopped"],
    [undefined, undefined, "starting"],
    [undefined, { phase: preparing }, "starting"],
    [undefined, { phase: joining }, "empty"],
    [undefined, { phase: joining, memberId: "01" }, "starting"],
    ["Finished", { phase: joining }, "empty"],
    ["Preparing", { phase: member }, "starting"],
    [undefined, { phase: left }, "stopped"],
    [undefined, { phase: 99 }, "starting"],
  ] as const;
  for (const [service, membership, state] of cases) {
    deepStrictEqual(
      await inspectEmpty(service, membership),
      state,
      `${service} ${membership?.phase}`,
    );
  }
});
