// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server with accounts and staged upgrades, whose clusters are played by the test. @module */

import { ok } from "node:assert/strict";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import type { ChangePort } from "../../../controllers/shared/change_port.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { StagedUpgradeService } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  KubernetesHealthCheckStatusSpec_State as CheckState,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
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
import { startStagedUpgrades } from "./testing.ts";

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
export async function startFleet(others?: (changes: ChangePort, state: StateCore) => Controller[]) {
  let nowMs = START_MS;
  const clock = { nowMs: () => nowMs, sleep: () => Promise.resolve() };
  const server = startAuthTestServer({
    extend: (policy, parts) => ({
      policy,
      services: [createStagedUpgradeService({ ...parts, policy, clock })],
    }),
  });
  const { state } = server;
  const pending = ["ConfigMap kube-system/coredns"];
  const start = () =>
    startStagedUpgrades({
      ...server,
      clock,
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
