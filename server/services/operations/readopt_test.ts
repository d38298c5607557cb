// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual } from "node:assert/strict";
import { systemClock as clock } from "../../../lib/base/clock.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../../proto/gen/batuta/durability_pb.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { startAuthTestServer } from "../../api/testing_auth_server.ts";
import { MACHINE } from "../../api/testing_rules.ts";
import type { OperationParts } from "./operation.ts";
import { createOperationService } from "./service.ts";

Deno.test("a readoption needs an Operator and is in the audit log, unlike its dry run", async () => {
  await using server = startAuthTestServer({
    // A readoption makes no call to a machine.
    extend: (policy, parts) => ({
      policy,
      services: [createOperationService({ ...parts, policy, clock } as unknown as OperationParts)],
    }),
  });
  await putResource(server.state, Cluster, { id: "a", spec: {} });
  await putResource(server.state, MachineRestoreCheck, {
    id: MACHINE,
    spec: { answer: Answer.MEMBER, cluster: "a" },
    labels: { [LABEL_CLUSTER]: "a" },
  });
  const reader = createClient(
    MachineOperationService,
    (await server.as("reader", "Reader")).channel,
  );
  const operator = createClient(
    MachineOperationService,
    (await server.as("operator", "Operator")).channel,
  );
  const updates = () => server.events.filter(({ type }) => type === "update");
  await rejects(reader.readopt({ cluster: "a" }), { code: "permissionDenied" });
  await operator.readopt({ cluster: "a", dryRun: true });
  deepStrictEqual(updates(), []);
  await operator.readopt({ cluster: "a" });
  const [event] = updates();
  strictEqual(event?.cluster, "a");
  match(JSON.stringify(event?.details), new RegExp(`${MACHINE} joins a-workers`));
});
