// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import type { MetadataInit } from "../../../lib/cosi/testing.ts";
import { MaintenanceTaskStatusSpec_Step as Step } from "../../../proto/gen/batuta/installation_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_READY_TO_USE,
  LABEL_RELEASED,
  LABEL_REQUEST_IN_USE,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import {
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { InfraMachineRegistration } from "../../../resources/provider/infra_machine.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { MachineReservation } from "../../../resources/cluster/deferred_changes.ts";
import { findDemand, whyNotFree } from "./candidates.ts";
import { findSupply } from "./supply.ts";
import { fakeSet, fakeState } from "./testing.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";

type Put = ReturnType<typeof fakeState>["put"];
type Arrange = (put: Put) => unknown;

const FREE = { connected: true, maintenance: true, talosVersion: "v1.12.11" };
const READY = { [LABEL_READY_TO_USE]: "" };
const IN_SET = { labels: { [LABEL_MACHINE_SET]: "workers" } };

/** The machines 1 and 2 have their ID as the label `rack`. Returns the free ones, or the shortage. */
async function supply(
  count: number,
  arrange?: Arrange,
  spec: object = { matchLabels: ["rack"] },
  former: string[] = [],
): Promise<string> {
  const { put, reader } = fakeState();
  put(MachineClass, "class", spec);
  put(ClusterConfigVersion, "c", { version: "v1.12" });
  for (const id of "12") put(MachineStatus, id, FREE, { labels: { ...READY, rack: id } });
  arrange?.(put);
  const demand = await findDemand(fakeSet(count), reader);
  ok(demand);
  const { free, shortage } = await findSupply(fakeSet(count), { demand, count, former }, reader);
  return free.join("") + shortage;
}

function rival(size: number, id = "planes", metadata: MetadataInit = {}, name = "class"): Arrange {
  return (put) =>
    put(MachineSet, id, { machineAllocation: { name, machineCount: size } }, {
      ...fakeSet(size, id).metadata,
      ...metadata,
    });
}

Deno.test("findSupply() prefers earlier selectors, and machines that were not in the set", async () => {
  strictEqual(await supply(1), "1");
  strictEqual(await supply(3, undefined, { matchLabels: ["rack=2", "rack"] }), "21");
  strictEqual(await supply(1, undefined, undefined, ["1"]), "2");
});

Deno.test("findSupply() leaves machines only to a set of higher priority that can take them", async () => {
  const ofOther = (spec: object): Arrange => (put) => [
    put(MachineClass, "other", spec),
    rival(1, "planes", {}, "other")(put),
  ];
  const rows: readonly (readonly [Arrange, string])[] = [
    [rival(1), "2"],
    [rival(1, "peers"), "12"],
    [rival(1, "planes", { phase: "tearingDown" }), "12"],
    [rival(1, "planes", {}, "missing"), "12"],
    [ofOther({ matchLabels: ["rack=2"] }), "1"],
    [ofOther({ autoProvision: {} }), "12"],
    [(put) => [rival(1)(put), put(MachineSetAllocation, "planes", { wanted: 1 })], "12"],
    [
      (
        put,
      ) => [
        rival(1)(put),
        put(Cluster, "c", {}, { annotations: { [ANNOTATION_CLUSTER_LOCKED]: "" } }),
      ],
      "12",
    ],
  ];
  for (const [arrange, expected] of rows) strictEqual(await supply(2, arrange), expected);
  strictEqual(await supply(Infinity, rival(1, "peers")), "2");
});

Deno.test("findSupply() explains a shortage", async () => {
  const selecting = (selector: string, count = 1, arrange?: Arrange) =>
    supply(count, arrange, { matchLabels: [selector] });
  const member: Arrange = (put) => put(MachineSetNode, "1", {}, IN_SET);
  match(await supply(1, rival(2)), /^2 machines fit class "class": 2 kept for a set/);
  match(await selecting("rack=1", 1, member), /^1 machine fits class "class": 1 in this set$/);
  strictEqual(await selecting("rack=1", Infinity, member), "");
  match(await selecting("rack, gpu", Infinity), /none has the label "gpu"/);
  match(await selecting("rack=3"), /none meets its condition on the label "rack"/);
  match(await selecting("rack=1, rack=2"), /all of its conditions at once/);
  match(await supply(1, undefined, { autoProvision: {} }), /none has come from its provider/);
});

Deno.test("whyNotFree() names the cause, for a set and for a user", async () => {
  const node = (metadata: MetadataInit): Arrange => (put) => put(MachineSetNode, "m", {}, metadata);
  const link: Arrange = (put) => put(Link, "m", {}, { labels: { [LABEL_MACHINE_REQUEST]: "r" } });
  const task = (step: Step): Arrange => (put) => [
    put(MaintenanceTask, "m", {}),
    put(MaintenanceTaskStatus, "m", { step }),
  ];
  const madeFor = (set: string) => ({ ...READY, [LABEL_MACHINE_REQUEST_SET]: set });
  const rows: readonly (readonly [
    { spec?: object; labels?: Record<string, string>; arrange?: Arrange },
    forSet: string,
    forUser?: string,
  ])[] = [
    [{}, ""],
    [{ spec: { cluster: "c" } }, "", "in a cluster"],
    [{ arrange: node(IN_SET) }, "in this set", "in a cluster"],
    [{ arrange: node({}) }, "in another set", "in a cluster"],
    [{ arrange: node({ phase: "tearingDown" }) }, "still leaving a set", "in a cluster"],
    [{ labels: madeFor("workers"), arrange: rival(1, "workers") }, "", "made for another set"],
    [{ labels: madeFor("pool") }, ""],
    ...[LABEL_RELEASED, LABEL_REQUEST_IN_USE].flatMap((label): typeof rows => {
      const used: Arrange = (put) =>
        put(InfraMachineRegistration, "m", {}, { labels: { [label]: "" } });
      const arrange: Arrange = (put) => [used(put), rival(1, "workers")(put)];
      return [
        [{ labels: madeFor("workers"), arrange }, "being deprovisioned", "made for another set"],
        [{ labels: madeFor("pool"), arrange: used }, ""],
      ];
    }),
    [{ labels: { [LABEL_STATIC_MACHINE]: "" } }, "not accepted, not wiped or cordoned"],
    [{ labels: { ...READY, [LABEL_STATIC_MACHINE]: "" }, spec: { connected: false } }, ""],
    [{ arrange: task(Step.INSTALL) }, "being installed or upgraded"],
    [{ arrange: task(Step.DONE) }, ""],
    [{ arrange: (put) => put(MachineReservation, "m", {}) }, "reserved by the sync of a template"],
    [{ spec: { connected: false } }, "not connected"],
    [{ spec: { maintenance: false } }, "not in maintenance mode"],
    [{ labels: {} }, "not ready to use"],
    [{ arrange: link }, "being deprovisioned"],
    [{ arrange: (put) => [link(put), put(MachineRequest, "r", {})] }, ""],
    [{ spec: { talosVersion: "v1.13.2" } }, "with Talos 1.13 that cannot install 1.12", ""],
  ];
  for (const [{ spec, labels = READY, arrange }, forSet, forUser = forSet] of rows) {
    const { put, reader } = fakeState();
    const status = put(MachineStatus, "m", { ...FREE, ...spec }, { labels });
    arrange?.(put);
    const why = async (demand: object) => await whyNotFree(status, demand, reader) ?? "";
    deepStrictEqual([await why({ set: "workers", version: "v1.12" }), await why({})], [
      forSet,
      forUser,
    ]);
  }
});
