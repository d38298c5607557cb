// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CONNECTED } from "../../../resources/labels.ts";
import type { OnMachine } from "./operations.ts";
import { findDelay } from "./power.ts";

/** The warnings about a machine that has rebooted and is ready. */
async function warningsWith(checkHealth: () => Promise<{ passed: boolean }>): Promise<string> {
  const state = createState({ store: openMemoryStore() }, []);
  await putResource(state, ClusterMachineStatus, {
    id: "m",
    spec: { stage: Stage.RUNNING, ready: true },
    labels: { [LABEL_CONNECTED]: "" },
  });
  const on = { state, machine: "m", operations: { checkHealth } } as unknown as OnMachine;
  const machines = { read: () => [] } as unknown as Parameters<typeof findDelay>[1];
  const warnings: string[] = [];
  const { error } = console;
  console.error = (line: string) => void warnings.push(line);
  try {
    strictEqual(await findDelay(on, machines, { bootId: "old", tolerated: [] }), undefined);
  } finally {
    console.error = error;
  }
  return warnings.join("\n");
}

Deno.test("a reboot warns if the server is too old to run the health gate", async () => {
  strictEqual(await warningsWith(() => Promise.resolve({ passed: true })), "");
  match(
    await warningsWith(() => Promise.reject(new CodedError("unimplemented", "unknown method"))),
    /health gate was not run.*upgrade the server/,
  );
});
