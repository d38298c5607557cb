// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { refOf } from "../../../lib/cosi/resource.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { ControllerWaitSpecSchema } from "../../../proto/gen/batuta/engine_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { findingOfWait } from "./findings.ts";
import { causesOf, problemsOf } from "./problems.ts";

Deno.test("a wait for a drained machine advises the command that ends its drain", async () => {
  const members = { "uncordon": {}, "return-to-service": { outOfService: {} } };
  for (const [subcommand, spec] of Object.entries(members)) {
    const state = createState({ store: openMemoryStore() }, []);
    const grants = [{ machine: "m", purpose: DisruptionPurpose.DRAIN }];
    await putResource(state, ClusterDisruptions, { id: "c", spec: { grants } });
    await putResource(state, ClusterMachineStatus, { id: "m", spec });
    const finding = findingOfWait(
      Object.assign(state, { findMachine: () => undefined, nowMs: 0 }),
      create(ControllerWaitSpecSchema, { itemId: "c", code: "DisruptionBudgetExhausted" }),
    );
    const causes = causesOf({ ref: refOf(Cluster, "c"), text: "", because: [], finding });
    const [problem] = problemsOf(causes, 0);
    ok(problem);
    strictEqual(problem.command, `batuta ctl machine ${subcommand} m`);
  }
});
