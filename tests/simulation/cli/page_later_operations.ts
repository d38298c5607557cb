// SPDX-License-Identifier: AGPL-3.0-or-later

/** The operations of the page and of `ctl --dry-run` that need more than a healthy cluster. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { ok } from "node:assert/strict";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { StagedUpgradeSettingsSchema } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { EtcdBackup } from "../../../resources/backup/etcd_backups.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import { decisionPlan } from "../../../ui/app/add/acceptance_plan.ts";
import { readmitPlan, splitPlan } from "../../../ui/app/add/refusal_plans.ts";
import {
  clusterChannel,
  clusterLabelling,
  clusterLock,
  getCluster,
} from "../../../ui/app/cluster/cluster_proposals.ts";
import { windowRemoval } from "../../../ui/app/cluster/maintenance_proposals.ts";
import { rebooting } from "../../../ui/app/cluster/reboot_proposal.ts";
import { planRecovery } from "../../../ui/app/cluster/restore_plan.ts";
import { acknowledgement } from "../../../ui/app/cluster/risk_proposal.ts";
import { verbProposal } from "../../../ui/app/cluster/verb_proposals.ts";
import { secretWrite } from "../../../ui/app/configuration/secret_proposals.ts";
import { upgradeControl, upgradeStart } from "../../../ui/app/staged_upgrades/upgrade_proposals.ts";
import { planCalls } from "../../../ui/core/operations/call_plan.ts";
import { call, put, removal } from "../../../ui/core/preview/steps.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { fieldsOf, requestOf } from "../../../ui/app/git_sources/source_fields.ts";
import { planSource } from "../../../ui/app/git_sources/source_proposals.ts";
import { commitOf } from "../../../adapters/git/testing_checkout.ts";
import { machineClass } from "../../gitops/definitions.ts";
import { NEXT } from "../rollouts/operations.ts";
import type { Fixture } from "../world/fixture.ts";
import { IN_CLUSTER } from "../world/user.ts";
import { type Comparison, type Planner, proposed, SUBNET } from "./page_operations.ts";
import { InfraMachine } from "../../../resources/provider/infra_machine.ts";
import { LABEL_INFRA_PROVIDER_ID } from "../../../resources/labels.ts";

/** Changes the cluster, and returns the operations to compare then. */
type Stage = (fixture: Fixture) => Promise<readonly Comparison[]>;

function staged(
  given: MessageInitShape<typeof StagedUpgradeSettingsSchema>,
  patchText = "",
): Planner {
  const settings = create(StagedUpgradeSettingsSchema, {
    soakSeconds: 60,
    concurrency: 1,
    ...given,
  });
  return proposed(upgradeStart({ name: "", settings, patchText }, () => {}));
}

const deleting = (type: ResourceType, id: string): Planner => async (api) => {
  const stored = await api.find(type, id);
  ok(stored, id);
  return { steps: [removal(type, stored)] };
};

const stagedUpgrades: Stage = () => {
  const clusters = ["one"];
  const upgrade = `fleet upgrade --cluster one --soak 1m --talos ${NEXT.talos}`;
  return Promise.resolve([
    [
      upgrade,
      staged({ clusters, talosVersion: NEXT.talos }),
      /canary.*one: etcd backup → Talos 1.13.10/,
    ],
    [
      `${upgrade} --waves env=none`,
      staged({ clusters, talosVersion: NEXT.talos, waves: ["env=none"] }),
      /"env=none" matches none/,
    ],
    [
      "fleet patch subnet --cluster one --soak 1m --file FILE",
      staged({ clusters, change: { patch: "subnet", weight: 500 } }, SUBNET),
      /Risk .* waits at its turn/,
    ],
  ]);
};

const restores: Stage = async (fixture) => {
  await fixture.ctl("backup create one");
  const snapshot = fixture.site.list(EtcdBackup)[0]?.spec.snapshot ?? "";
  const plan = (snapshot: string, noCopy = false): Planner => (api) =>
    planRecovery(api, "one", { snapshot, source: "", without: [], noCopy });
  return [
    [`cluster restore one ${snapshot}`, plan(snapshot), /Save the current etcd data[^]*cp-3/],
    [`cluster restore one ${snapshot} --no-copy`, plan(snapshot, true), /cp-3/],
    ["cluster recover one", plan(""), /quorum/],
    [
      `cluster restore one ${snapshot} --without cp-3`,
      (api, row) =>
        planRecovery(api, "one", {
          snapshot,
          source: "",
          without: [row("cp-3").id],
          noCopy: false,
        }),
      /cp-3/,
    ],
  ];
};

const providers: Stage = async (fixture) => {
  const { site: { user } } = fixture;
  const { id } = fixture.machine("ceph");
  await user.put(InfraProvider, "metal", { spec: {} });
  await user.put(InfraMachine, id, { spec: {}, labels: { [LABEL_INFRA_PROVIDER_ID]: "metal" } });
  return [
    [
      "provider accept --wipe ceph",
      (api) => decisionPlan(api, [id], true),
      /wipes? all disks.*ceph/,
    ],
    ["provider reject ceph", (api) => decisionPlan(api, [id], false), /manage.*ceph/],
    ["provider delete metal", deleting(InfraProvider, "metal"), /metal/],
  ];
};

const sources: Stage = ({ world }) => {
  world.head = commitOf({ "a.yaml": machineClass("large") });
  const url = "https://git.example/fleet.git";
  const add = (allowDestructive: boolean): Planner => (api) => {
    const fields = { ...fieldsOf(undefined, false), name: "fleet", url, allowDestructive };
    return planSource(api, requestOf(fields, undefined), call("Store", () => Promise.resolve()));
  };
  return Promise.resolve([
    [`source create fleet ${url}`, add(false), /large is created[^]*waits for a confirmation/],
    [`source create fleet ${url} --allow-destructive`, add(true), /without a confirmation/],
  ]);
};

const stagedControls: Stage = async (fixture) => {
  await fixture.ctl(`fleet upgrade --name next --cluster one --talos ${NEXT.talos} --no-wait`);
  await fixture.ctl("rollout pause fleet/next");
  const control = (verb: "Resume" | "Abort"): Planner => async (api) => {
    const spec = (await api.find(StagedUpgrade, "next"))?.spec;
    ok(spec);
    return await upgradeControl(verb, { name: "next", spec }).plan(api);
  };
  return [
    ["rollout resume fleet/next", control("Resume"), /Releases the .* of one/],
    ["rollout skip fleet/next", control("Abort"), /cannot be resumed[^]*\bone\b/],
  ];
};

const settings: Stage = async (fixture) => {
  await fixture.ctl("machine uncordon worker-3");
  await fixture.ctl("cluster window create one --cron @daily --for 1h");
  await fixture.ctl("secret set one token --from-file FILE", "first");
  await fixture.ctl("secret set one token --from-file FILE", "second");
  const { id } = fixture.machine("ceph");
  const window = { cron: "@daily", duration: "1h", timeZone: "" };
  const tuning = { spec: { data: SUBNET } };
  return [
    [
      "cluster window delete one --cron @daily",
      proposed(windowRemoval("one", window)),
      /can start/,
    ],
    [
      "cluster label one env=prod",
      async (api) =>
        clusterLabelling([(await getCluster(api, "one")).metadata], { env: "prod" }, []).plan(api),
      /by their labels/,
    ],
    [
      "cluster set one --channel patch --channel-delay 7d",
      async (api) => clusterChannel([(await getCluster(api, "one")).metadata], "7d").plan(api),
      /patch release/,
    ],
    [
      "patch edit tuning --file FILE",
      async (api) => ({ steps: [await put(api, ConfigPatch, "tuning", tuning)] }),
      /unacknowledged.*cp-1/,
    ],
    [
      "secret set one token --from-file FILE",
      proposed(secretWrite("one", "token", { value: SUBNET })),
      /Replace the value of secret token/,
    ],
    [
      "secret revert one token",
      proposed(secretWrite("one", "token", { restoreVersion: 1 })),
      /value of its version 1/,
    ],
    [`machine readmit ${id}`, (api) => readmitPlan(api, id), /admitted once/],
    [`machine split ${id}`, (api) => splitPlan(api, id), /new UUID/],
    [
      "cluster reboot one --set one-workers",
      (api, row) =>
        rebooting("one", "one-workers", [1, 2, 3].map((at) => row(`worker-${at}`)), false).plan(
          api,
        ),
      /Reboot worker-1, worker-2, worker-3/,
    ],
  ];
};

const holds: Stage = async (fixture) => {
  await fixture.ctl("rollout pause one");
  await fixture.ctl("cluster reboot one --set one-workers --no-wait");
  await fixture.site.user.put(ConfigPatch, "subnet", {
    labels: IN_CLUSTER,
    spec: { data: SUBNET },
  });
  await fixture.wait(1);
  const [risk] = fixture.site.list(ClusterRiskStatus)[0]?.spec.risks ?? [];
  ok(risk);
  return [
    [
      `rollout approve ${risk.id}`,
      proposed(acknowledgement(risk, "", true)),
      /Accepts risk .*service subnet/,
    ],
    [
      "rollout undo one/reboot",
      proposed(verbProposal("", [{ verb: "undo", target: "one/reboot" }])),
      /reboot/,
    ],
    [
      "machine shutdown worker-1",
      (api, row) => planCalls(api, "Shut down", [row("worker-1")], {}),
      /paused.*"Preview without waiting" overrides/,
    ],
  ];
};

const lock: Stage = async (fixture) => {
  await fixture.ctl("cluster lock one");
  return [["cluster unlock one", proposed(clusterLock("one", false)), /now applied/]];
};

/** Each stage keeps the changes of those before it. */
export const STAGES: readonly Stage[] = [
  stagedUpgrades,
  restores,
  providers,
  sources,
  settings,
  holds,
  stagedControls,
  lock,
];
