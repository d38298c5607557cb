// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { listWorkloadPorts } from "../../../adapters/kubernetes/workload_ports.ts";
import { WORKLOAD_PORT } from "../../../controllers/safety/probes/results.ts";
import { ProbeSchema } from "../../../proto/gen/batuta/verification_pb.ts";
import { statementOf } from "./check_statements.ts";

Deno.test("statementOf() names a workload's port without its revision", async () => {
  const podOf = (kind: string, name: string, labels: object, port: object) => ({
    metadata: {
      namespace: "shop",
      name: `${name}-1`,
      labels,
      ownerReferences: [{ kind, name, controller: true }],
    },
    spec: { containers: [{ ports: [port] }] },
    status: {
      phase: "Running",
      hostIP: "10.0.0.1",
      podIP: "10.244.0.2",
      conditions: [{ type: "Ready", status: "True" }],
    },
  });
  const items = [
    podOf("DaemonSet", "ingress", { "controller-revision-hash": "6d4b" }, { hostPort: 443 }),
    podOf("Cluster", "db", {}, { containerPort: 5432 }),
  ];
  const ports = await listWorkloadPorts(() => Promise.resolve({ items }), "a");
  deepStrictEqual(
    ports.map(({ id, isOfHost }) =>
      statementOf(
        create(ProbeSchema, { test: WORKLOAD_PORT, target: id, peer: isOfHost ? "" : "b" }),
      )
    ),
    [
      "Pods on this node reach host port 443 of shop/ingress",
      "Pods on b reach port 5432 of shop/db",
    ],
  );
});
