// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, fail, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import type { AccessTarget } from "../../lib/cosi/remote/access_policy.ts";
import type { Kind } from "../../lib/cosi/resource.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import type { Selection } from "../../lib/cosi/state/state.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { putResource, selectionOf } from "../../lib/cosi/typed.ts";
import {
  EventType,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../proto/gen/cosi/resource_pb.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import { LABEL_CACHED_MACHINE } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosMember } from "../../resources/talos_cache/cluster.ts";
import { TalosPCIDevice, TalosProcessor } from "../../resources/talos_cache/hardware.ts";
import {
  TalosHostnameStatus,
  TalosLinkStatus,
  TalosRouteStatus,
} from "../../resources/talos_cache/network.ts";
import { TalosMachineStatus } from "../../resources/talos_cache/runtime.ts";
import type { Channel } from "../../lib/rpc/channel.ts";
import type { CallEvents } from "../../lib/rpc/grpc/client_call.ts";
import { MachineClients } from "../../talos/session.ts";
import { CACHED_KINDS } from "./kinds.ts";
import { createTalosCache } from "./talos_cache.ts";

/** Specs by ID. */
type Specs = Readonly<Record<string, Uint8Array>>;

const EMPTY = new Uint8Array();

/** The resources of a machine by type. The name tells which reading a copy comes from. */
function resourcesOf(name: string, stage = Stage.MACHINE_STAGE_RUNNING): Record<string, Specs> {
  const [pci, status] = [TalosPCIDevice.schema, TalosMachineStatus.schema];
  const device = (classId: string) => toBinary(pci, create(pci, { classId }));
  return {
    [TalosMachineStatus.type]: { machine: toBinary(status, create(status, { stage })) },
    [TalosPCIDevice.type]: { bridge: device("0x06"), gpu: device("0x03") },
    [TalosProcessor.type]: { [name]: EMPTY },
    [TalosHostnameStatus.type]: { [name]: EMPTY },
    [TalosMember.type]: { [name]: EMPTY },
  };
}

function messageOf(specs: Specs, ...last: { eventType: EventType }[]): Uint8Array {
  const puts = Object.entries(specs)
    .map(([id, protoSpec]) => ({ resource: { metadata: { id }, spec: { protoSpec } } }));
  return toBinary(WatchResponseSchema, create(WatchResponseSchema, { event: [...puts, ...last] }));
}

function emptyState(): StateCore {
  return createState({ store: openMemoryStore() }, []);
}

/** The cache of one server process, whose machines all have these resources. */
function start(state: StateCore, resources: Record<string, Specs>) {
  const clock = virtualClock(0);
  const watches = new Map<string, CallEvents>();
  const hanging = new Set<string>();
  let opened = 0;
  const channelOf = (machine: string): Pick<Channel, "connect" | "subscribe"> => ({
    connect: () => Promise.resolve(),
    subscribe: (_path, request, events) => {
      const { type } = fromBinary(WatchRequestSchema, request);
      watches.set(`${machine} ${type}`, events);
      const list = messageOf(resources[type] ?? {}, { eventType: EventType.BOOTSTRAPPED });
      if (!hanging.has(machine)) queueMicrotask(() => events.onMessage(list));
      const cancel = () => events.onEnd(new CodedError("cancelled", "cancelled"));
      return { pause: () => {}, resume: () => {}, cancel };
    },
  });
  const cache = createTalosCache({
    state,
    sessions: {
      open: ({ machineId }) => {
        opened++;
        return new MachineClients(channelOf(machineId) as Channel, () => false);
      },
      openDedicated: () => fail("the cache shares the machine's session"),
      close: () => {},
      closeAll: () => {},
    },
    askVersion: () => Promise.resolve({ tag: "v1.12.10", arch: "amd64", platform: "metal" }),
    kinds: CACHED_KINDS,
    clock,
    log: silentLogger,
  });
  const settle = () => clock.until(clock.sleep(5_000));
  const stored = (kind: Kind) => state.snapshot(kind).map(({ metadata }) => metadata.id);
  const follow = (machineId: string, boot = "boot") =>
    cache.follow({ machineId, address: "fdae::2", boot });
  return {
    ...{ clock, hanging, watches, settle, stored, follow },
    isBusy: cache.isBusy,
    opened: () => opened,
    connect: async (id: string, boot?: string) => {
      await putResource(state, Machine, { id, spec: { connected: true } });
      follow(id, boot);
      await settle();
    },
    /** All copies of the kind at the moment when a client's read is answered. */
    read: (query: AccessTarget & Selection) =>
      clock.until(Promise.resolve(cache.request(query)).then(() => stored(query))),
    [Symbol.asyncDispose]: cache.close,
  };
}

async function restarted(stage?: Stage) {
  const state = emptyState();
  await using before = start(state, resourcesOf("old", stage));
  await before.connect("m");
  await before.read(TalosMember);
  return start(state, resourcesOf("new"));
}

Deno.test("after a restart, only what can change within a boot is read again", async () => {
  await using server = await restarted();
  await server.connect("m");
  deepStrictEqual(
    [TalosHostnameStatus, TalosProcessor, TalosPCIDevice, TalosMember].map(server.stored),
    [["m/new"], ["m/old"], ["m/gpu"], []],
  );
});

Deno.test("another boot, an unfinished boot and a second session are read whole", async () => {
  await using rebooted = await restarted();
  await rebooted.connect("m", "next boot");
  await using early = await restarted(Stage.MACHINE_STAGE_BOOTING);
  await early.connect("m");
  await using broken = await restarted();
  await broken.connect("m");
  broken.watches.get(`m ${TalosHostnameStatus.type}`)?.onEnd(undefined);
  await broken.settle();
  for (const { stored } of [rebooted, early, broken]) {
    deepStrictEqual(stored(TalosProcessor), ["m/new"]);
  }
});

Deno.test("members are copied from the machines that a client names, and stay current", async () => {
  await using server = start(emptyState(), resourcesOf("x"));
  for (const id of ["a", "b", "c"]) await server.connect(id);
  deepStrictEqual(server.stored(TalosMember), []);
  deepStrictEqual(await server.read({ ...TalosMember, id: "unknown/x" }), []);
  deepStrictEqual(await server.read({ ...TalosMember, id: "a/x" }), ["a/x"]);
  const ofB = selectionOf({ [LABEL_CACHED_MACHINE]: "b" });
  deepStrictEqual(await server.read({ ...TalosMember, ...ofB }), ["a/x", "b/x"]);
  deepStrictEqual(await server.read(TalosMember), ["a/x", "b/x", "c/x"]);
  server.watches.get(`a ${TalosMember.type}`)?.onMessage(messageOf({ y: EMPTY }));
  await server.connect("b", "next boot");
  await server.connect("d");
  deepStrictEqual(server.stored(TalosMember), ["a/x", "a/y", "b/x", "c/x", "d/x"]);
});

Deno.test("a client gets the chipset's PCI devices too, over the same session", async () => {
  await using server = start(emptyState(), resourcesOf("x"));
  await server.connect("m");
  deepStrictEqual(server.stored(TalosPCIDevice), ["m/gpu"]);
  deepStrictEqual(await server.read(TalosPCIDevice), ["m/bridge", "m/gpu"]);
  // Reopening the session with its original credentials would end a session with newer ones.
  strictEqual(server.opened(), 1);
});

Deno.test("the links and routes of pods are stored only for a client", async () => {
  const [links, routes] = [TalosLinkStatus.schema, TalosRouteStatus.schema];
  const veth = toBinary(links, create(links, { kind: "veth" }));
  const pod = toBinary(routes, create(routes, { destination: { prefixLength: 32 } }));
  await using server = start(emptyState(), {
    [TalosLinkStatus.type]: { eth0: EMPTY, lxc1: veth },
    [TalosRouteStatus.type]: { default: EMPTY, pod },
  });
  await server.connect("m");
  server.watches.get(`m ${TalosLinkStatus.type}`)?.onMessage(
    messageOf({ eth1: EMPTY, lxc2: veth }),
  );
  await server.settle();
  deepStrictEqual(server.stored(TalosLinkStatus), ["m/eth0", "m/eth1"]);
  deepStrictEqual(server.stored(TalosRouteStatus), ["m/default"]);
  deepStrictEqual(await server.read(TalosRouteStatus), ["m/default", "m/pod"]);
});

Deno.test("a read right after a restart waits for the machine's session", async () => {
  await using server = await restarted();
  server.clock.at(3_000, () => server.follow("m"));
  deepStrictEqual(await server.read(TalosMember), ["m/new"]);
});

Deno.test("a machine that hangs does not keep the others from a client", async () => {
  await using server = start(emptyState(), resourcesOf("x"));
  for (const id of ["a", "b"]) await server.connect(id);
  server.hanging.add("a");
  deepStrictEqual(await server.read(TalosMember), ["b/x"]);
});

Deno.test("the server is busy while many sessions start, also after their turns have ended", async () => {
  await using server = start(emptyState(), resourcesOf("x"));
  for (let number = 0; number < 16; number++) {
    strictEqual(server.isBusy(), false);
    server.hanging.add(`m${number}`);
    await server.connect(`m${number}`);
  }
  strictEqual(server.isBusy(), true);
  server.hanging.clear();
  server.watches.get(`m0 ${TalosHostnameStatus.type}`)?.onEnd(undefined);
  await server.settle();
  strictEqual(server.isBusy(), false);
});
