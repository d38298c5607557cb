// SPDX-License-Identifier: AGPL-3.0-or-later

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource, type MetadataInit, type SpecInit } from "../../../lib/cosi/testing.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_ETCD_HEALTH, LABEL_CONNECTED } from "../../../resources/labels.ts";
import { inLeavingOrder, setMembersOf, skipsQueue } from "./members.ts";
import { fakeMembers, fakeSet } from "./testing.ts";

const NOW_MS = 3_600_000;

function read(
  word: string,
  machines: MetadataInit[] = [{}],
  spec: SpecInit<typeof ClusterMachineStatus> = {},
  status: MetadataInit = {},
) {
  return setMembersOf(
    fakeMembers(word).map(({ node }) => node),
    machines.map((metadata) => fakeResource(ClusterMachine, "a", {}, metadata)),
    [fakeResource(ClusterMachineStatus, "a", spec, status)],
    NOW_MS,
  );
}

Deno.test("setMembersOf() tells a queued removal from one that has started", () => {
  const members = [
    read("a"),
    read("a-"),
    read("a-,may-drain"),
    read("a-,may-leave"),
    read("a-", []),
  ].flat();
  deepStrictEqual(members.map(({ membership }) => membership), [
    "staying",
    "removed",
    "leaving",
    "leaving",
    "leaving",
  ]);
});

Deno.test("setMembersOf() reads the connection and etcd only from the status of a member", () => {
  const status = (health: string) => ({
    labels: { [LABEL_CONNECTED]: "" },
    annotations: { [ANNOTATION_ETCD_HEALTH]: health },
  });
  const members = [
    read("a"),
    read("a", [{}], {}, status("healthy")),
    read("a", [{}], {}, status("down")),
    read("a", [], {}, status("healthy")),
  ].flat();
  deepStrictEqual(members.map(({ isConnected, etcd }) => `${isConnected} ${etcd}`), [
    "false none",
    "true healthy",
    "true unhealthy",
    "false none",
  ]);
});

Deno.test("skipsQueue() is false for a machine that still serves, or has only just failed", () => {
  const [long, now] = [timestampFromMs(1_000), timestampFromMs(NOW_MS)];
  const specs = [{ ready: true }, { degradedSince: long }, { unreadySince: now }, {
    unreadySince: long,
  }, {}];
  deepStrictEqual(specs.flatMap((spec) => read("a", [{}], spec)).map(skipsQueue), [
    false,
    false,
    false,
    true,
    true,
  ]);
});

Deno.test("inLeavingOrder() takes the newest machine first, and then the highest ID", () => {
  const members = fakeMembers("c d a b").map(({ node, ...member }) => {
    const created = timestampFromMs(member.id === "a" ? NOW_MS : 0);
    return { ...member, node: { ...node, metadata: { ...node.metadata, created } } };
  });
  strictEqual(inLeavingOrder(fakeSet(), members).map(({ id }) => id).join(""), "adcb");
});
