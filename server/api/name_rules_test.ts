// SPDX-License-Identifier: AGPL-3.0-or-later

import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { MachineClass, MachineLabel } from "../../resources/machine/machine.ts";
import { CLUSTER, LEGACY_NAME, MACHINE, of, testRules, VERSIONS, WORKER } from "./testing_rules.ts";

const refused = ["metadata.id"];
const patch = { type: ConfigPatch, labels: { [CLUSTER]: "a" }, spec: { data: "machine: {}" } };
const labels = { type: MachineLabel, verb: "update", id: MACHINE } as const;

testRules([
  ...["прод", "-a"].map((id) => of({ type: Cluster, id, spec: VERSIONS, refused })),
  ...["-a", ".", "..", " a", "a ", "a\tb", "a\u200bb"].map((id) => of({ ...patch, id, refused })),
  of({ type: Cluster, id: "a".repeat(64), spec: VERSIONS }),
  of({ ...patch, id: "a".repeat(254) }),
  // Cluster templates name a patch after its file.
  of({ ...patch, id: "200-cluster-a-../my patches/cni (v2).yaml" }),
  of({ type: MachineClass, id: "-a", spec: { matchLabels: ["a"] }, refused }),
  of({ type: MachineSet, id: "a-gpu,large", labels: WORKER, refused }),
  of({
    ...patch,
    id: "p",
    labels: { [CLUSTER]: "a " },
    refused: [`metadata.labels["${CLUSTER}"]`],
  }),
  of({ ...labels, labels: { "a b": "" }, refused: ['metadata.labels["a b"]'] }),
  of({ ...labels, labels: { rack: "1,2" }, refused: ['metadata.labels["rack"]'] }),

  // Names that are already stored stay usable.
  of({ ...labels, labels: { "old key": "a,b", site: "São Paulo" } }),
  of({ type: Cluster, verb: "update", id: LEGACY_NAME, spec: VERSIONS, labels: { a: "b" } }),
  of({ type: Cluster, verb: "teardown", id: LEGACY_NAME }),
  of({
    type: MachineSet,
    id: `${LEGACY_NAME}-workers`,
    labels: { ...WORKER, [CLUSTER]: LEGACY_NAME },
  }),

  ...[
    'machine: {registries: {mirrors: {docker.io: {endpoints: ["https://mirror.test "]}}}}',
    'machine: {time: {servers: [" ntp.example.org"]}}',
    'machine: {certSANs: ["192.0.2.1\u00a0"]}',
    "machine:\n  install:\n    image: |\n      registry.test/installer:v1\n",
  ].map((data) => of({ ...patch, id: "blank", spec: { data }, refused: ["spec.data"] })),
  of({
    ...patch,
    id: "file",
    spec: { data: 'machine: {files: [{path: /var/a, op: create, content: "192.0.2.1\\n"}]}' },
  }),
]);
