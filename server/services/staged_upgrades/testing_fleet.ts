// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with accounts and staged upgrades, whose clusters are played by the test. @module */

import { ok } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import type { ChangePort } from "../../../controllers/shared/change_port.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { EtcdBackupStoreStatus, STORE_STATUS_ID } from "../../../resources/backup/backup_store.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { PreviewReply } from "../../../proto/gen/batuta/preview_pb.ts";
import { StagedUpgradeService } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  KubernetesHealthCheckStatusSpec_State as CheckState,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { KubernetesHealthCheckStatus } from "../../../resources/kubernetes/health_check.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { checkRoundOf, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { phaseWordOf, stateWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { startAuthTestServer } from "../../api/testing_auth_server.ts";
import { createStagedUpgradeService } from "./service.ts";
import { createTestPort, startStagedUpgrades } from "./testing.ts";

const KUBERNETES = "1.34.1";
/** The Talos version of the clusters. */
export const OLD = "1.12.11";
/** The Talos version that they can upgrade to. */
export const NEW = "1.13.9";
/** The time at which a test begins. */
export const START_MS = Date.UTC(2020, 0, 1, 12);
/** A request to upgrade all clusters. */
export const ALL = { name: "u", settings: { selector: "env", talosVersion: NEW } };

/** A server with the ready clusters `a`, `b` and `c`. */
export async function startFleet(
  others?: (changes: ChangePort, state: StateCore) => Controller[],
  /** Replaces the forecast of a plan, which needs machines with configurations. */
  forecast: (cluster: string) => Partial<PreviewReply> = () => ({}),
) {
  const generated = new Set<string>();
  const portOf = (
    parts: Pick<Parameters<typeof createTestPort>[0], "state" | "authorizer">,
  ): ChangePort => {
    const port = createTestPort({ ...parts, clock });
    return {
      ...port,
      async plan(changes, actor) {
        const plan = await port.plan(changes, actor);
        const cluster = plan.resources[0]?.ref?.id.at(-1) ?? "";
        return {
          ...plan,
          ...plan.preview && { preview: { ...plan.preview, ...forecast(cluster) } },
        };
      },
    };
  };
  let nowMs = START_MS;
  const clock = { nowMs: () => nowMs, sleep: () => Promise.resolve() };
  const server = startAuthTestServer({
    extend: (policy, parts) => ({
      policy,
      services: [createStagedUpgradeService({ ...parts, policy, clock, changes: portOf(parts) })],
    }),
  });
  const { state } = server;
  const store = { id: STORE_STATUS_ID, spec: { configurationName: "disabled" } };
  await putResource(state, EtcdBackupStoreStatus, store);
  const pending = ["ConfigMap kube-system/coredns"];
  const start = () =>
    startStagedUpgrades({
      ...server,
      clock,
      changes: portOf(server),
      isGenerated: (cluster) => generated.delete(cluster),
      others: others && ((changes) => others(changes, state)),
      syncManifests: (sync) => Promise.resolve({ ...sync, isDone: true, pending }),
    });
  let engine = start();
  const specOf = (id: string) => peekResource(state, Cluster, id)?.spec;
  /** The machines reach the cluster's versions. */
  const finish = async (id: string) => {
    const { talosVersion = "", kubernetesVersion: version = "" } = specOf(id) ?? {};
    const spec = { phase: TalosPhase.Done, lastUpgradeVersion: talosVersion };
    await putResource(state, TalosUpgradeStatus, { id, spec });
    await putResource(state, KubernetesRollout, { id, spec: { version, target: version } });
  };
  const declare = (id: string, annotations = {}) =>
    putResource(state, Cluster, {
      id,
      spec: { talosVersion: OLD, kubernetesVersion: KUBERNETES },
      labels: { env: "prod" },
      annotations,
    });
  for (const id of [OLD, NEW]) {
    await putResource(state, OfferedTalosVersion, {
      id,
      spec: { version: id, compatibleKubernetesVersions: [KUBERNETES, "1.35.0"] },
    });
  }
  for (const id of "abc") {
    await declare(id);
    await putResource(state, ClusterStatus, { id, spec: { ready: true } });
    await finish(id);
  }
  const upgrade = () => peekResource(state, StagedUpgrade, "u")?.spec;
  return {
    ...server,
    finish,
    /** The only machine of a cluster gets its configuration: passed, still in the gate, or as it was. */
    configure: async (cluster: string, outcome: "passed" | "pending" | "unchanged" = "passed") => {
      const [id, labels] = [`${cluster}-1`, { [LABEL_CLUSTER]: cluster }];
      const lastChange = { time: timestampFromMs(outcome === "unchanged" ? 0 : nowMs) };
      const gate = outcome === "pending" ? GateState.PENDING : GateState.NONE;
      await putResource(state, ClusterMachineConfigStatus, {
        id,
        labels,
        spec: { lastChange, gate },
      });
      await putResource(state, ClusterMachineStatus, {
        id,
        labels,
        spec: { configUpToDate: true },
      });
      generated.add(cluster);
    },
    /** That machine is rolled back, or with `false` its rollback ends. */
    rollBack: async (cluster: string, isRolledBack = true) => {
      const [id, labels] = [`${cluster}-1`, { [LABEL_CLUSTER]: cluster }];
      if (!isRolledBack) return void await removeResource(state, ConfigRollback, id);
      const failure = { summary: "kubelet keeps exiting", detected: timestampFromMs(nowMs) };
      await putResource(state, ConfigRollback, { id, labels, spec: { failure, restored: {} } });
    },
    declare,
    upgrade,
    /** Reports the result of the health check of `a` in the round that is requested now. */
    answerCheck: (output = "") => {
      const [round] = upgrade()?.clusters.map(checkRoundOf) ?? [];
      ok(round);
      return putResource(state, KubernetesHealthCheckStatus, {
        id: "ceph",
        spec: { state: output ? CheckState.FAILED : CheckState.PASSED, output, checkRound: round },
      });
    },
    restart: async (meanwhile: () => Promise<unknown>) => {
      await engine.stop();
      await meanwhile();
      engine = start();
    },
    /** Gives each cluster a machine that is not observed, so no step starts until `settle`. */
    hold: async () => {
      for (const id of "abc") {
        await putResource(state, Machine, { id, spec: { connected: true } });
        await putResource(state, ClusterMachine, { id, labels: { [LABEL_CLUSTER]: id }, spec: {} });
      }
    },
    /** Writes the StagedUpgradeConfig as `ctl apply` does. */
    apply: async (changes: object = {}, { id = "u", account = "ops@example.com" } = {}) => {
      const client = await server.as(account, "Operator");
      const spec = { ...ALL.settings, soak: "0s", ...changes };
      await retryOnConflict(() => putResource(client.state, StagedUpgradeConfig, { id, spec }));
    },
    [Symbol.asyncDispose]: () => engine.stop().then(server[Symbol.asyncDispose]),
    versions: () => [..."abc"].map((id) => specOf(id)?.talosVersion),
    clientOf: async (name: string, role: Role, keyRole?: Role) =>
      createClient(
        StagedUpgradeService,
        (await server.as(name, role, keyRole && { keyRole })).channel,
      ),
    /** Lets time pass, reconciles until nothing changes, and returns the phase and the states. */
    settle: async (ms = 0) => {
      nowMs += ms;
      for (const id of "abc") await removeResource(state, ClusterMachine, id);
      await engine.settle();
      const spec = upgrade();
      return spec && `${phaseWordOf(spec)}: ${spec.clusters.map(stateWordOf).join(" ")}`;
    },
  };
}
