// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { Secret } from "../../base/redact.ts";
import { nextTick } from "../../base/tick.ts";
import { openState } from "../../cosi/state/core.ts";
import { openMemoryStore } from "../../cosi/store/memory.ts";
import {
  EventType,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../proto/gen/cosi/resource_pb.ts";
import { TalosEtcdMember } from "../../resources/talos_cache/cluster.ts";
import { TalosProcessor } from "../../resources/talos_cache/hardware.ts";
import { TalosVersion } from "../../resources/talos_cache/runtime.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import type { Channel } from "../../rpc/channel.ts";
import { MachineClients } from "../../talos/session.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { createCachedCopies } from "./copies.ts";
import { CACHED_KINDS } from "./kinds.ts";
import { followSession } from "./session.ts";

const FREE: TalosTarget = { machineId: "m", address: "fdae::2", boot: "boot" };
const MEMBER = { ...FREE, credentials: { ca: "", crt: "", key: new Secret("") } };

/** IDs by type. */
type Holdings = Readonly<Record<string, string>>;

const BEFORE = { [TalosVersion.type]: "version", [TalosProcessor.type]: "old" };
const NOW = { [TalosVersion.type]: "version", [TalosProcessor.type]: "new" };

const LATER_OF_A_MEMBER = [
  "BootIDs",
  "ImageFactorySchematics",
  "Infos",
  "Members",
  "MemoryModules",
  "NodeStatuses",
  "PCIDevices",
  "Processors",
  "ResolverStatuses",
  "SystemInformations",
];

/** Follows a machine that has `NOW`, of which the state has `stored`, until it counts as copied. */
async function follow(
  target: TalosTarget,
  stored: Holdings,
  isBusy: boolean,
  isNewBoot = false,
) {
  const state = await openState({ store: openMemoryStore() });
  const copies = createCachedCopies(state);
  const version = () => Promise.resolve({ tag: "v1.12.10", arch: "amd64", platform: "metal" });
  const puts = Object.entries(stored).map(([type, id]) => ({
    kind: "put" as const,
    resource: { namespace: "", type, id, protoSpec: new Uint8Array(), yamlSpec: "" },
  }));
  await copies.apply("m", puts, version);
  const asked: string[] = [];
  /** For each call of the version, whether the machine had answered a watch by then. */
  const versions: boolean[] = [];
  let hasAnswered = false;
  const askVersion = () => {
    versions.push(hasAnswered);
    return version();
  };
  const channel: Pick<Channel, "connect" | "subscribe"> = {
    connect: () => Promise.resolve(),
    subscribe: (_path, request, events) => {
      const { type } = fromBinary(WatchRequestSchema, request);
      asked.push(type);
      const id = NOW[type as keyof typeof NOW];
      const event = [
        ...id === undefined ? [] : [{ resource: { metadata: { id } } }],
        { eventType: EventType.BOOTSTRAPPED },
      ];
      const message = toBinary(WatchResponseSchema, create(WatchResponseSchema, { event }));
      queueMicrotask(() => {
        hasAnswered = true;
        events.onMessage(message);
      });
      return { pause: () => {}, resume: () => {}, cancel: () => {} };
    },
  };
  let opened = 0;
  const sessions = {
    open: () => {
      opened++;
      return new MachineClients(channel as Channel, () => false);
    },
  };
  const turn = Promise.withResolvers<() => void>();
  const turnEnded = Promise.withResolvers<void>();
  const stop = new AbortController();
  const copied = Promise.withResolvers<void>();
  const ended = followSession(target, {
    options: { sessions, askVersion, kinds: CACHED_KINDS },
    copies,
    starts: { isBusy: () => isBusy, begin: () => turn.promise },
    isNewBoot,
    signal: stop.signal,
  }, () => copied.resolve());
  await Promise.race([copied.promise, ended]);
  await nextTick();
  return {
    asked,
    versions,
    opened: () => opened,
    waiting: () => CACHED_KINDS.map(({ type }) => type).filter((type) => !asked.includes(type)),
    idsOf: (type: string) =>
      state.snapshot({ namespace: TALOS_CACHE_NAMESPACE, type }).map(({ metadata }) => metadata.id),
    /** Grants the session its slot, and resolves when the slot is released. */
    giveTurn: () => {
      turn.resolve(turnEnded.resolve);
      return turnEnded.promise;
    },
    end: () => {
      stop.abort();
      return ended;
    },
    [Symbol.asyncDispose]: async () => {
      stop.abort();
      await ended;
      await state.close();
    },
  };
}

Deno.test("in a reconnect storm a known machine's hardware is refreshed after all others", async () => {
  await using machine = await follow(MEMBER, BEFORE, true);
  deepStrictEqual(machine.waiting().map((type) => type.split(".")[0]).sort(), LATER_OF_A_MEMBER);
  deepStrictEqual(machine.idsOf(TalosProcessor.type), ["m/old"]);
  deepStrictEqual(machine.versions, [false], "the version is asked for with the watches");
  await machine.giveTurn();
  deepStrictEqual(machine.versions, [false, true]);
  deepStrictEqual(machine.idsOf(TalosProcessor.type), ["m/new"]);
  deepStrictEqual([machine.waiting(), machine.asked.length], [[], CACHED_KINDS.length]);
  // Reopening the session with its original credentials would end a session with newer ones.
  strictEqual(machine.opened(), 1);
});

Deno.test("nothing is deferred without a queue, for an unknown machine, or after a reboot", async () => {
  await using alone = await follow(FREE, BEFORE, false);
  deepStrictEqual([alone.waiting(), alone.versions], [[], [true]]);
  await using unknown = await follow(FREE, {}, true);
  deepStrictEqual(unknown.waiting(), []);
  await using rebooted = await follow(FREE, BEFORE, true, true);
  deepStrictEqual(rebooted.waiting(), []);
});

Deno.test("member-only kinds are deferred on a free machine, unless stale copies remain", async () => {
  await using free = await follow(FREE, BEFORE, true);
  strictEqual(free.waiting().includes(TalosEtcdMember.type), true);
  await using former = await follow(FREE, { ...BEFORE, [TalosEtcdMember.type]: "local" }, true);
  deepStrictEqual(former.idsOf(TalosEtcdMember.type), []);
});

Deno.test("an ended session releases its low-priority slot unused", async () => {
  await using machine = await follow(MEMBER, BEFORE, true);
  await machine.end();
  await machine.giveTurn();
  strictEqual(machine.waiting().length, LATER_OF_A_MEMBER.length);
});
