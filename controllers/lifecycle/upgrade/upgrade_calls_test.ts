// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { match, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import {
  MachineUpgradeSpec_Step as Step,
  MachineUpgradeSpecSchema,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { type CallFacts, runUpgradeCall, type UpgradePorts } from "./upgrade_calls.ts";
import type { Changes, UpgradeCall } from "./upgrade_facts.ts";

const { signal } = new AbortController();

function running(...unmet: string[]): CallFacts["live"] {
  const unmetConditions = unmet.map((reason) => ({ name: "services", reason }));
  return create(TalosMachineStatus.schema, {
    stage: Stage.MACHINE_STAGE_RUNNING,
    status: { ready: unmet.length === 0, unmetConditions },
  });
}

/** A control plane that rolls back from Talos 1.14 to 1.13. */
const FACTS: Partial<CallFacts> = {
  target: { machineId: "m", address: "fdae::2", boot: "1" },
  seen: { talos: "1.14.0", schematic: undefined },
  wanted: { version: "1.13.9", talos: "1.13.9", schematic: "" },
  live: running(),
};

/** Repeats a call until its step ends, at most five times, and returns the record. */
async function repeat(
  call: UpgradeCall,
  initial: Changes,
  ports: { talos?: Partial<UpgradePorts["talos"]> },
  facts: Partial<CallFacts> = {},
): Promise<Changes> {
  const allPorts = { clock: { nowMs: () => 0 }, ...ports } as UpgradePorts;
  let fields = initial;
  for (let round = 0; round < 5 && fields.step === initial.step; round++) {
    const action = { call, record: create(MachineUpgradeSpecSchema, fields) };
    const changes = await runUpgradeCall(
      allPorts,
      action,
      { ...FACTS, ...facts } as CallFacts,
      signal,
    );
    fields = { ...fields, ...changes };
  }
  return fields;
}

const ETCD_STEP = { step: Step.PREPARE_ETCD };

Deno.test("a rollback installs only after etcd has migrated its data", async () => {
  for (const [migrates, expected] of [[true, Step.INSTALL], [false, Step.PREPARE_ETCD]] as const) {
    let storage = "3.7.0";
    const { step } = await repeat("downgradeEtcd", ETCD_STEP, {
      talos: {
        etcdStorageVersion: () => Promise.resolve(storage),
        enableEtcdDowngrade: (_target, version) => {
          if (migrates) storage = `${version}.0`;
          return Promise.resolve();
        },
      },
    });
    strictEqual(step, expected);
  }
});

Deno.test("a rollback skips the etcd downgrade only when Talos reports etcd as down", async () => {
  const talos = {
    etcdStorageVersion: () => Promise.reject(new CodedError("deadlineExceeded", "No answer")),
  };
  for (const live of [running(), running("kubelet not healthy")]) {
    const { step, obstacle = "" } = await repeat("downgradeEtcd", ETCD_STEP, { talos }, { live });
    strictEqual(step, Step.PREPARE_ETCD);
    match(obstacle, /No answer/);
  }
  const live = running("etcd not healthy");
  strictEqual((await repeat("downgradeEtcd", ETCD_STEP, { talos }, { live })).step, Step.INSTALL);
});

Deno.test("a pull that fails ahead of a machine's turn stops nothing", async () => {
  let pulls = 0;
  const pullInstaller = () =>
    Promise.reject(new CodedError("unavailable", `pull ${++pulls} fails`));
  const { obstacle, error } = await repeat("pullAhead", {}, { talos: { pullInstaller } }, {
    referenceOf: () => "installer",
    hasInstallArgs: () => false,
    slotState: { joinsEtcd: false } as CallFacts["slotState"],
  });
  strictEqual(pulls, 5);
  strictEqual(obstacle ?? error, undefined);
});
