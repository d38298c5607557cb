// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { putResource } from "../../lib/cosi/typed.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../proto/gen/batuta/durability_pb.ts";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../proto/gen/omni/specs_pb.ts";
import { MachineRestoreCheck } from "../../resources/backup/restore_check.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_STATUS_BEFORE_WIPE } from "../../resources/labels.ts";
import {
  InfraMachine,
  InfraMachineConfig,
  InfraMachineStatus,
} from "../../resources/provider/infra_machine.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";
import { MACHINE as id } from "./testing_rules.ts";

async function uncordon(
  place: "free" | "member" | Answer,
  wipe: "requested" | "pending" | "done",
): Promise<void> {
  await using server = startAuthTestServer({ mode: "loopback" });
  const { state } = server;
  const spec = { acceptanceStatus: Acceptance.ACCEPTED };
  const annotations = wipe === "requested" ? { [ANNOTATION_STATUS_BEFORE_WIPE]: "1" } : {};
  await putResource(state, InfraMachine, { id, spec, annotations });
  await putResource(state, InfraMachineStatus, { id, spec: { readyToUse: wipe !== "pending" } });
  await putResource(state, InfraMachineConfig, { id, spec: { ...spec, cordoned: true } });
  if (place === "member") await putResource(state, ClusterMachine, { id, spec: {} });
  else if (place !== "free") {
    await putResource(state, MachineRestoreCheck, { id, spec: { answer: place } });
  }
  await putResource(server.connect().state, InfraMachineConfig, { id, spec });
}

Deno.test("an uncordon is refused only if a provider could wipe a cluster member", async () => {
  for (const place of ["member", Answer.MEMBER, Answer.NONE, Answer.UNKNOWN_CLUSTER] as const) {
    await rejects(uncordon(place, "pending"), /has a wipe pending/);
  }
  await rejects(uncordon("member", "requested"), /has a wipe pending/);
  await uncordon("member", "done");
  await uncordon("free", "pending");
  await uncordon(Answer.SILENT, "pending");
});
