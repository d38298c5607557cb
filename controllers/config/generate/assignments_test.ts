// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { TimestampSchema } from "@bufbuild/protobuf/wkt";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import {
  type Content,
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../../proto/gen/batuta/durability_pb.ts";
import { MachineRestoreCheck, RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { variableSourceProblem } from "../../../resources/config/assignment_rules.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  currentAssignment,
  MachineAssignment,
  membershipOf,
} from "../../../resources/config/machine_assignment.ts";
import { KubernetesStatus } from "../../../resources/kubernetes/nodes.ts";
import {
  ANNOTATION_ADDRESS_POOL as POOL,
  ANNOTATION_HOSTNAME_PATTERN as PATTERN,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { planAssignment } from "./assignment_plan.ts";

const SOURCES = { [PATTERN]: "W-{nn}.example.org", [POOL]: "10.0.0.5-10.0.0.7/24" };

/** A state in which the cluster "a" has the set "a-w", and "b" has "b-w". */
function createFleet() {
  const all = new Map<string, RawResource>();
  const state = {
    peek: ({ type, id }) => all.get(`${type}/${id}`),
    snapshot: ({ type }) => [...all.values()].filter(({ metadata }) => metadata.type === type),
  } as StateView;
  const put = <T extends ResourceType>(type: T, id: string, content: Content<T>) => {
    const { metadata, protoSpec } = draftOf(type, newMetadata(type, id), content);
    all.set(`${type.type}/${id}`, new RawResource(metadata, protoSpec));
  };
  const remove = (id: string, ...types: ResourceType[]) =>
    types.forEach(({ type }) => all.delete(`${type}/${id}`));
  /** Reconciles a machine, and returns its values or the reason why it waits. */
  const assign = (id: string): string => {
    const spec = planAssignment(state, id);
    if (spec === undefined) remove(id, MachineAssignment);
    else put(MachineAssignment, id, { spec });
    return spec?.reason || Object.values(spec?.variables ?? {}).join(" ");
  };
  const report = (id: string, spec: Content<typeof MachineStatus>["spec"], labels = {}) =>
    put(MachineStatus, id, { spec, labels });
  const join = (id: string, cluster = "a", missingVariables = ["hostname", "address"]) => {
    const labels = { [LABEL_CLUSTER]: cluster, [LABEL_MACHINE_SET]: `${cluster}-w` };
    put(ClusterMachine, id, { spec: {}, labels });
    put(ClusterMachineConfigPatch, id, { spec: { missingVariables } });
    return assign(id);
  };
  const leave = (id: string) => {
    remove(id, ClusterMachine, ClusterMachineConfigPatch, ClusterMachineConfigStatus);
    return assign(id);
  };
  put(MachineSet, "a-w", { spec: {}, annotations: SOURCES });
  put(Cluster, "b", { spec: {}, annotations: SOURCES });
  return { state, put, remove, assign, report, join, leave };
}

Deno.test("sets and clusters that share a pattern and a pool get no value twice", () => {
  const { join, put, assign } = createFleet();
  strictEqual(join("m1"), "w-01.example.org 10.0.0.5/24");
  strictEqual(join("m2", "b"), "w-02.example.org 10.0.0.6/24");
  const annotations = {
    [PATTERN]: "w-{nn}.other.org",
    [POOL]: "10.0.0.5-10.0.0.7/16",
    [`${POOL}.second`]: "10.0.0.7-10.0.0.8/24",
    [`${POOL}.v6`]: "2001:DB8::A-2001:db8::f/64",
  };
  put(MachineSet, "a-w", { spec: {}, annotations });
  strictEqual(
    join("m3", "a", ["hostname", "address", "second", "v6"]),
    "w-03.other.org 10.0.0.7/16 10.0.0.8/24 2001:db8::a/64",
  );
  strictEqual(assign("m1"), "w-01.example.org 10.0.0.5/24");
  put(MachineSet, "a-w", { spec: {} });
  strictEqual(assign("m1"), "w-01.example.org 10.0.0.5/24");
  match(join("m4"), /\$\(machine:hostname\).*no pattern or pool/);
});

Deno.test("a value is free again only when its machine is reset or destroyed", () => {
  const { join, leave, report, remove, assign } = createFleet();
  report("m3", {}, { [LABEL_MACHINE_REQUEST_SET]: "a-w" });
  for (const id of ["m1", "m2", "m3"]) join(id);
  match(join("m4"), /pool 10.0.0.5-10.0.0.7\/24 has no free address$/);
  report("m1", { connected: false, maintenance: true });
  for (const id of ["m1", "m2", "m3"]) ok(leave(id));
  match(assign("m4"), /m1, m2.*m3.*delete machineassignment m1/);
  strictEqual(join("m1", "b"), "w-01.example.org 10.0.0.5/24", "it has not been reset");
  leave("m1");
  remove("m3", MachineStatus);
  strictEqual(assign("m3"), "");
  strictEqual(assign("m4"), "w-04.example.org 10.0.0.7/24");
  report("m1", { connected: true, maintenance: true });
  strictEqual(assign("m1"), "");
  strictEqual(join("m5"), "w-01.example.org 10.0.0.5/24");
});

Deno.test("an exhausted pool names a lost machine whose last report has one of its addresses", () => {
  const { join, leave, report, remove, assign } = createFleet();
  for (const id of ["m1", "m2", "m3", "m4"]) join(id);
  report("m1", { network: { addresses: ["10.0.0.5/24"] } });
  leave("m1");
  remove("m1", MachineAssignment);
  match(assign("m4"), /no free address; .*m1.*batuta ctl machine delete m1/);
  remove("m1", MachineStatus);
  match(assign("m4"), /10.0.0.5\/24$/);
});

Deno.test("a machine that already runs keeps its host name and its address in the subnet", () => {
  const { join, put, report, assign } = createFleet();
  for (const id of ["m1", "m2"]) {
    put(ClusterMachineConfigStatus, id, { spec: { clusterMachineConfigSha256: "a" } });
  }
  match(join("m1"), /host name and addresses/);
  report("m1", { network: { hostname: "old", addresses: ["10.0.0.6/32", "10.0.0.99/24"] } });
  strictEqual(assign("m1"), "old 10.0.0.99/24");
  report("m2", { network: { hostname: "other", addresses: ["10.9.0.2/24"] } });
  strictEqual(join("m2"), "other 10.0.0.5/24");
});

Deno.test("after a restore, values wait for the resume and avoid all that is known", () => {
  const { join, put, report, assign, state } = createFleet();
  put(MachineSet, "a-w", { spec: {}, annotations: { ...SOURCES, [POOL]: "10.0.0.5-10.0.0.9/24" } });
  put(RestoreCheck, "a", { spec: {} });
  put(ClusterMaintenance, "a", { spec: { pause: { reason: "restored" } } });
  match(join("m1"), /restored/);
  deepStrictEqual(peekResource(state, MachineAssignment, "m1")?.spec.variables, {});
  report("seen", { network: { hostname: "w-01", addresses: ["10.0.0.5/24"] } });
  put(Link, "unknown", { spec: { lastEndpoint: "10.0.0.6:51820" } });
  put(KubernetesStatus, "a", { spec: { nodes: [{ nodename: "w-02" }] } });
  put(ConfigPatch, "listed", {
    spec: {
      data: "machine: {network: {hostname: w-03, interfaces: [{addresses: [10.0.0.7/24]}]}}",
    },
    labels: { [LABEL_CLUSTER]: "a", [LABEL_CLUSTER_MACHINE]: "m9" },
  });
  put(RestoreCheck, "a", { spec: { isResumed: true } });
  strictEqual(assign("m1"), "w-04.example.org 10.0.0.8/24");
  strictEqual(listResources(state, MachineAssignment).length, 1);
});

Deno.test("a pattern needs one number in its first label", () => {
  for (const text of ["w", "w.{n}", "w-{n}-{n}", "w_{n}", "{set}-{n}", `${"w".repeat(60)}{n}`]) {
    match(variableSourceProblem(PATTERN, text) ?? "", /one \{n\}/, text);
  }
  strictEqual(variableSourceProblem(PATTERN, " {cluster}-{nnn}.example.org\n"), undefined);
  match(variableSourceProblem(`${POOL}.hostname`, "10.0.0.1/24") ?? "", /other than hostname/);
});

Deno.test("a machine keeps its values in another set, but not in a later stay", () => {
  const member = (set: string, seconds: bigint) => ({
    ...newMetadata(ClusterMachine, "m"),
    labels: { [LABEL_CLUSTER]: "a", [LABEL_MACHINE_SET]: set },
    created: create(TimestampSchema, { seconds }),
  });
  const variables = { hostname: "w-01" };
  const membership = membershipOf(member("a-w", 11n));
  const stored = fakeResource(MachineAssignment, "m", { cluster: "a", membership, variables });
  deepStrictEqual(currentAssignment(member("a-gpu", 11n), stored)?.variables, variables);
  strictEqual(currentAssignment(member("a-gpu", 1n), stored), undefined);
});

Deno.test("a machine that has moved since the backup keeps its new host name and address", () => {
  const { join, put, report, assign } = createFleet();
  const variables = { hostname: "cp-1", address: "10.0.0.5/24" };
  put(MachineAssignment, "m", { spec: { cluster: "b", membership: "former", variables } });
  report("m", { network: { hostname: "cp-1", addresses: ["10.0.0.5/24"] } });
  put(MachineRestoreCheck, "m", { spec: { answer: Answer.MEMBER, cluster: "a" } });
  match(join("m"), /host name and addresses/);
  put(TalosSessionStatus, "m", { spec: { connected: true } });
  report("m", { network: { hostname: "w-03", addresses: ["10.0.0.7/24"] } });
  strictEqual(assign("m"), "w-03 10.0.0.7/24");
});
