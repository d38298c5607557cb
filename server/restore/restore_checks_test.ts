// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { silentLogger as log } from "../../lib/base/log.ts";
import { redactedText } from "../../controllers/config/config_text.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { createState } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { type Content, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { MachineRestoreCheck, RestoreCheck } from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { desiredVersion, KubernetesRollout } from "../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_STATIC_MACHINE,
} from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { SchematicConfiguration } from "../../resources/talos/extensions.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import type { TalosVersionReply } from "../../talos/api.ts";
import { beginRestoreChecks, restoreCheckReconciler } from "./restore_checks.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { readNode } from "../../adapters/kubernetes/objects.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { TalosConfig } from "../../resources/talos/talos_session.ts";
import { parseContract } from "../../talos/config/contract.ts";
import { bundleToJson, generateBundle } from "../../talos/config/secrets/bundle.ts";
import { editCheck } from "./check_store.ts";
import { Link } from "../../resources/link/link.ts";
import { InfraMachineConfig } from "../../resources/provider/infra_machine.ts";

function configOf(kubernetes: string, ca = "old"): string {
  return `version: v1alpha1
machine:
  type: controlplane
  kubelet:
    image: ghcr.io/siderolabs/kubelet:v${kubernetes}
cluster:
  ca:
    crt: ${btoa(ca)}
    key: ${btoa("private")}
  apiServer:
    image: registry.k8s.io/kube-apiserver:v${kubernetes}
`;
}

const BUNDLE = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });

/** What the one machine runs; by default the same as in the backup. */
interface Running {
  readonly config?: string;
  readonly talos?: string;
  readonly schematic?: string;
  readonly members?: readonly bigint[];
  readonly connected?: boolean;
  readonly pausedFor?: string;
  /** The backup was made during the check after an earlier restore. */
  readonly isAutomatic?: boolean;
  readonly wasBeingRemoved?: boolean;
  readonly nodes?: readonly string[];
  readonly isCordoned?: boolean;
  readonly isApiDown?: boolean;
  /** The cluster whose credentials it accepts; empty in maintenance mode. */
  readonly cluster?: string;
}

/** Restores a state with one cluster, and runs one round of its check. */
async function restore(running: Running) {
  const { config = configOf("1.34.1"), talos = "1.12.11", members = [1n], pausedFor } = running;
  const state = createState({ store: openMemoryStore() }, []);
  const labels = { [LABEL_CLUSTER]: "one", [LABEL_CONTROL_PLANE_ROLE]: "" };
  const put = <T extends ResourceType>(type: T, id: string, spec: Content<T>["spec"]) =>
    putResource(state, type, { id, spec, labels });
  await put(Cluster, "one", { talosVersion: "1.12.11", kubernetesVersion: "1.34.1" });
  for (const id of ["one", "two"]) await put(TalosConfig, id, { ca: btoa(id) });
  await put(Cluster, "two", {});
  await put(ClusterSecret, "one", { data: new TextEncoder().encode(bundleToJson(BUNDLE)) });
  await put(LoadBalancerConfig, "one", { endpoints: ["[fd00::1]:6443"] });
  await put(KubernetesStatus, "one", { nodes: [{ nodename: "joined-by-hand" }] });
  await put(Machine, "switched-off", {});
  await put(KubernetesRollout, "one", { version: "1.34.1", target: "1.34.1" });
  await put(ClusterBootstrapStatus, "one", { bootstrapped: true });
  await put(OfferedTalosVersion, "1.13.9", { version: "1.13.9" });
  await put(Machine, "m", { connected: running.connected ?? true });
  await put(ClusterMachine, "m", {});
  const image = { version: "1.12.11", talos: "1.12.11", schematic: "a".repeat(64) };
  await put(MachineUpgrade, "m", { installed: image, target: image });
  await put(SchematicConfiguration, "m", { schematicId: image.schematic, talosVersion: "1.12.11" });
  await put(ClusterMachineIdentity, "m", { etcdMemberId: 1n, nodename: "node-m" });
  await put(ClusterMachineConfigStatus, "m", {
    clusterMachineConfigSha256: "stored",
    redactedCurrentMachineConfig: redactedText(new TextEncoder().encode(configOf("1.34.1"))),
  });
  await put(MachineSetNode, "m", {});
  if (running.wasBeingRemoved) await state.teardown(refOf(MachineSetNode, "m"));
  const { isAutomatic = false } = running;
  if (pausedFor) {
    await put(ClusterMaintenance, "one", { pause: { reason: pausedFor, isAutomatic } });
  }
  const pause = () => peekResource(state, ClusterMaintenance, "one")?.spec.pause?.reason;
  await beginRestoreChecks(state, Date.now());
  match(pause() ?? "", new RegExp(!isAutomatic && pausedFor || "restored from a backup"));
  const warnings: unknown[] = [];
  const runRound = async (elapsedMs = 0) => {
    let nowMs = Date.now();
    const reconciler = restoreCheckReconciler({
      state,
      log: { ...log, warn: (_message, fields) => void warnings.push(fields?.["reason"]) },
      clock: { ...systemClock, nowMs: () => nowMs },
      kubernetes: {
        listNodes: () => {
          const { nodes = [], isCordoned = false, isApiDown } = running;
          if (isApiDown) return Promise.reject(new CodedError("unavailable", "No answer"));
          const spec = { unschedulable: isCordoned };
          return Promise.resolve(nodes.map((name) => readNode({ metadata: { name }, spec })));
        },
      },
      talos: {
        readMembership: ({ credentials }) => {
          const { cluster = "one" } = running;
          if (cluster === "") return Promise.resolve(undefined);
          return credentials?.ca === cluster
            ? Promise.resolve({ isControlPlane: true, etcdMemberId: 1n })
            : Promise.reject(new CodedError("unauthenticated", "The certificate is refused"));
        },
        readConfiguration: () => Promise.resolve(config),
        version: () => Promise.resolve({ tag: `v${talos}` } as TalosVersionReply),
        readSchematicId: () => Promise.resolve(running.schematic ?? image.schematic),
        etcdMembers: () =>
          Promise.resolve(
            members.map((id) => ({ id, hostname: "h", isLearner: false, peerUrls: [] })),
          ),
      },
    });
    nowMs += elapsedMs;
    for (
      const key of [
        "machines/new",
        "machine/late",
        "machine/m",
        "machine/switched-off",
        "one",
        "two",
      ]
    ) {
      await reconciler.reconcile(key, new AbortController().signal, () => {});
    }
  };
  await runRound();
  return {
    state,
    runRound,
    warnings,
    pause: pause(),
    check: peekResource(state, RestoreCheck, "one")?.spec,
    cluster: peekResource(state, Cluster, "one")?.spec,
    sha256: peekResource(state, ClusterMachineConfigStatus, "m")?.spec.clusterMachineConfigSha256,
  };
}

Deno.test("a cluster that matches the restored state resumes, unless a user had paused it", async () => {
  for (const running of [{}, { pausedFor: "holidays" }] as Running[]) {
    const { pause, check } = await restore(running);
    deepStrictEqual([pause, check], [running.pausedFor, undefined]);
  }
});

Deno.test("the check recognises its own pause by a marker, whatever the reason says", async () => {
  const pausedFor = "the server state was restored from a backup, so wait for me";
  strictEqual((await restore({ pausedFor })).pause, pausedFor);
  strictEqual((await restore({ pausedFor: "other words", isAutomatic: true })).pause, undefined);
});

Deno.test("a cluster stays paused while a machine cannot be read", async () => {
  const { pause, check } = await restore({ connected: false });
  match(pause ?? "", /being read/);
  match(check?.errors["m"] ?? "", /not connected/);
});

Deno.test("an unknown cordon is reported even if the API answers only after the pause", async () => {
  const running = { nodes: ["node-m"], isCordoned: true, isApiDown: true };
  const { pause, runRound, warnings } = await restore(running);
  strictEqual(pause, undefined);
  running.isApiDown = false;
  await runRound();
  match(warnings.join(), /machine m is cordoned/);
});

Deno.test("an etcd member that joined after the backup keeps the cluster paused", async () => {
  const { pause, check } = await restore({ members: [1n, 0xabn] });
  match(pause ?? "", /machines differ/);
  match(check?.differences.join() ?? "", /^etcd member 0+ab belongs to no machine/);
});

Deno.test("upgrades after the backup raise the desired versions", async () => {
  const { state, pause, cluster } = await restore({ config: configOf("1.36.0"), talos: "1.13.9" });
  match(pause ?? "", /machines differ/);
  deepStrictEqual([cluster?.talosVersion, cluster?.kubernetesVersion], ["1.13.9", "1.36.0"]);
  const rollout = peekResource(state, KubernetesRollout, "one")?.spec;
  strictEqual(rollout?.version, "1.36.0");
  strictEqual(rollout && desiredVersion(rollout, "kube-apiserver", "m"), "1.36.0");
});

Deno.test("an image from after the backup is reported, and becomes the desired image", async () => {
  const schematic = "b".repeat(64);
  const { state, pause, check } = await restore({ schematic });
  match(pause ?? "", /machines differ/);
  match(check?.differences.join() ?? "", /another image .*bbbbbbbb, not aaaaaaaa\) and keeps it/);
  strictEqual(peekResource(state, SchematicConfiguration, "m")?.spec.schematicId, schematic);
});

Deno.test("a rollback after the backup keeps the cluster paused", async () => {
  const { pause, check } = await restore({ talos: "1.12.9" });
  match(pause ?? "", /machines differ/);
  match(check?.differences.join() ?? "", /rolled back .* upgrade one --talos 1.12.9/);
});

Deno.test("a CA that was rotated after the backup is not treated as drift to undo", async () => {
  const { check, sha256 } = await restore({ config: configOf("1.34.1", "new") });
  match(check?.differences.join() ?? "", /rotated after the backup: do not resume/);
  strictEqual(sha256, "stored");
});

Deno.test("a pause that follows a resume is an ordinary pause, although a machine is unread", async () => {
  for (const running of [{}, { pausedFor: "holidays" }] as Running[]) {
    const { state, runRound } = await restore({ ...running, connected: false });
    const holdsAfter = async (spec: Content<typeof ClusterMaintenance>["spec"]) => {
      await putResource(state, ClusterMaintenance, { id: "one", spec });
      await runRound();
      const check = peekResource(state, RestoreCheck, "one")?.spec;
      const maintenance = peekResource(state, ClusterMaintenance, "one")?.spec;
      return ["m", "read"].map((machine) =>
        findHold({ restore: check, maintenance }, "trustState", { machine })?.blocker.code
      );
    };
    const paused = { pause: { reason: "audit" } };
    deepStrictEqual(await holdsAfter(paused), ["WaitingForRestoreCheck", "ClusterPaused"]);
    deepStrictEqual(await holdsAfter({}), ["WaitingForRestoreCheck", "EtcdNotFoundAfterRestore"]);
    await editCheck(state, "one", ({ etcdMembers }) => {
      if (etcdMembers) etcdMembers.isListed = true;
    });
    deepStrictEqual(await holdsAfter({}), ["WaitingForRestoreCheck", undefined]);
    deepStrictEqual(await holdsAfter(paused), ["WaitingForRestoreCheck", undefined]);
  }
});

Deno.test("a removal that may have been canceled after the backup keeps the cluster paused", async () => {
  const { pause, check } = await restore({ wasBeingRemoved: true });
  match(pause ?? "", /machines differ/);
  match(check?.differences.join() ?? "", /removal of machine m is canceled.*scale one --remove m/);
});

Deno.test("an unknown Node outlasts a resume, and one that the backup knows is no difference", async () => {
  strictEqual((await restore({ nodes: ["joined-by-hand"] })).check, undefined);
  const { state, runRound } = await restore({ nodes: ["late"] });
  await putResource(state, ClusterMaintenance, { id: "one", spec: {} });
  await runRound();
  deepStrictEqual(peekResource(state, RestoreCheck, "one")?.spec.nodes?.unknown, ["late"]);
});

Deno.test("a machine that has moved to another cluster is reported by both, and holds both", async () => {
  const { state, check } = await restore({ cluster: "two" });
  const other = peekResource(state, RestoreCheck, "two")?.spec;
  for (const each of [check, other]) match(String(each?.differences), /cluster readopt two/);
  strictEqual(
    findHold({ restore: check }, "trustState", { machine: "m" })?.blocker.code,
    "WaitingForRestoreCheck",
  );
  strictEqual(findHold({ restore: other }, "trustState")?.blocker.code, "MembersNotReadopted");
});

Deno.test("a member that was reset, or runs in an unknown cluster, is reported", async () => {
  match(
    String((await restore({ cluster: "" })).check?.differences),
    /m was reset.*one that joined later may run it/,
  );
  match(
    String((await restore({ cluster: "new" })).check?.differences),
    /m refuses the credentials/,
  );
});

Deno.test("the check of an unreachable member ends when a user has removed it", async () => {
  const { state, runRound } = await restore({ connected: false });
  const checked = () => state.snapshot(MachineRestoreCheck).map(({ metadata }) => metadata.id);
  deepStrictEqual(checked(), ["m", "switched-off"]);
  await state.destroy(refOf(MachineSetNode, "m"));
  await runRound();
  deepStrictEqual(checked(), ["switched-off"]);
});

Deno.test("a machine that the backup never saw is reported, also after the check has ended", async () => {
  const { state, runRound, check } = await restore({});
  strictEqual(check, undefined);
  await putResource(state, Link, { id: "late", spec: {} });
  await putResource(state, Machine, { id: "late", spec: { connected: true } });
  await runRound();
  deepStrictEqual(peekResource(state, RestoreCheck, "one")?.spec.unlisted, ["late"]);
});

Deno.test("a control plane that has left etcd is reported", async () => {
  match(String((await restore({ members: [2n] })).check?.differences), /m is no member of etcd/);
});

Deno.test("a silent machine of a static provider stays unknown until a user uncordons it", async () => {
  const { state, runRound } = await restore({});
  const id = "switched-off";
  await putResource(state, Machine, { id, spec: {}, labels: { [LABEL_STATIC_MACHINE]: "" } });
  for (const isHeld of [true, false]) {
    await putResource(state, InfraMachineConfig, { id, spec: { cordoned: false } });
    for (const _ of [1, 2]) await runRound(3_600_000);
    strictEqual(peekResource(state, InfraMachineConfig, id)?.spec.cordoned, isHeld);
    strictEqual(peekResource(state, MachineRestoreCheck, id) !== undefined, isHeld);
  }
});

Deno.test("a released machine that runs in a newer cluster is kept from its provider until it is adopted", async () => {
  const { state, runRound } = await restore({ cluster: "new" });
  const isHeld = async (): Promise<boolean> => {
    await runRound();
    return peekResource(state, MachineRestoreCheck, "m") !== undefined;
  };
  await putResource(state, Machine, { id: "m", spec: {}, labels: { [LABEL_STATIC_MACHINE]: "" } });
  for (const type of [ClusterMachine, MachineSetNode]) await state.destroy(refOf(type, "m"));
  strictEqual(await isHeld(), true);
  await putResource(state, Cluster, {
    id: "new",
    spec: {},
    annotations: { [ANNOTATION_IMPORT_IN_PROGRESS]: "" },
  });
  const member = { id: "m", spec: {}, labels: { [LABEL_CLUSTER]: "new" } };
  await putResource(state, MachineSetNode, member);
  strictEqual(await isHeld(), true);
  await putResource(state, ClusterMachine, member);
  strictEqual(await isHeld(), false);
});
