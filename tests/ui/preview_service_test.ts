// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { enrol } from "../../access/accounts/testing.ts";
import { redactedText } from "../../controllers/config/config_text.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { poll } from "../../lib/cosi/testing_until.ts";
import {
  type Content,
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  putResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { APPLY_DRY_RUN } from "../../lab/api/apply.ts";
import { ConfigTrialSchema, TrialStep } from "../../proto/gen/batuta/controller_state_pb.ts";
import {
  type ChangeSchema,
  Operation,
  type PreviewReply,
  PreviewService,
  Reboot,
  Weight,
} from "../../proto/gen/batuta/preview_pb.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { EtcdRecovery } from "../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { ClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import * as label from "../../resources/labels.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { MachineJoinConfig } from "../../resources/link/join_config.ts";
import { MachineClass, MachineLabel, MachineStatus } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { KernelArgs } from "../../resources/talos/kernel_args.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { Code } from "../../lib/rpc/grpc/status.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { grant } from "../../server/api/testing_auth_server.ts";
import { TALOS_VERSION } from "../support/server_process.ts";
import { startUi, type Ui } from "./harness.ts";
import { openTab } from "./view_client.ts";

type Change = MessageInitShape<typeof ChangeSchema>;

const OF_ONE = { [label.LABEL_CLUSTER]: "one" };
const VERSIONS = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };

function put<T extends ResourceType>(type: T, id: string, spec: Content<T>["spec"], labels = {}) {
  const { metadata, protoSpec } = draftOf(type, newMetadata(type, id), { spec, labels });
  return { resource: new RawResource(metadata, protoSpec).wire };
}

const patch = (id: string, data: string) => put(ConfigPatch, id, { data }, OF_ONE);
const removal = (type: ResourceType, id = ""): Change => ({
  operation: Operation.DELETE,
  ref: refOf(type, id),
});
const LABELS = patch("b", "machine: {nodeLabels: {floor: first, room: '7'}}");

function wordsOf({ actions, problems }: PreviewReply): string {
  deepStrictEqual(problems, []);
  return actions.map(({ text, weight, isWarning }) => `${isWarning ? "!" : Weight[weight]} ${text}`)
    .join("\n");
}

async function connect({ state, server }: Ui, name: string, role: Role) {
  const { sign } = await enrol(state, name, role);
  const dial = (signal: AbortSignal) =>
    dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal });
  const channel = createChannel({ dial, authority: "test", sign });
  const client = createClient(PreviewService, channel);
  return {
    channel,
    client,
    preview: (...changes: Change[]) => client.preview({ changes }),
    [Symbol.dispose]: () => channel.close(),
  };
}

const STEPS: Record<
  string,
  (ui: Ui, admin: Awaited<ReturnType<typeof connect>>) => Promise<void>
> = {
  async "idle machines have healthy rows, no blockers, and logs without tokens"(
    { ids, state },
    admin,
  ) {
    await using tab = await openTab(admin);
    const { rows } = await tab.subscribe({ case: "fleet", value: {} });
    await poll(() =>
      deepStrictEqual(ids.map((id) => rows.get(id)?.state), [
        "RUNNING",
        "RUNNING",
        "RUNNING",
        "FREE",
        "FREE",
      ])
    );
    const [machine = ""] = ids;
    const why = await tab.subscribe({
      case: "explain",
      value: { refs: [refOf(MachineStatus, machine)] },
    });
    await poll(() =>
      strictEqual(why.explanation?.obstacles.length, 0, why.explanation?.text ?? "")
    );
    const { lines } = await tab.subscribe({ case: "machineLog", value: { machine } });
    ok(lines.length > 2);
    for (const { metadata } of state.snapshot(JoinToken)) ok(!lines.join().includes(metadata.id));
  },

  async "a patch shows its diff, and a dry run reports whether machines reboot"(
    { state },
    { preview },
  ) {
    const light = await preview(LABELS);
    match(wordsOf(light), /RESTART Reconfigures 2 machines of one-workers without a reboot/);
    ok(
      light.effects.every(({ reboot, diff }) =>
        reboot === Reboot.NO && /^\+ +floor: first$/m.test(diff)
      ),
    );
    const heavy = await preview(patch("env", "machine: {env: {A: b}}"));
    deepStrictEqual(heavy.effects.map(({ count, reboot }) => [count, reboot]), [[3, Reboot.YES]]);
    match(wordsOf(heavy), /! etcd has only 1 member/);
    match(
      (await preview(patch("bad", "machine: {network: {interfaces: [{addresses: [x]}]}}")))
        .problems[0]?.text ?? "",
      /would get no configuration/,
    );
    match(
      wordsOf(await preview(LABELS, put(ClusterMaintenance, "one", { pause: {} }))),
      /! 2 machines of one-workers will wait: the cluster is paused/,
    );
    deepStrictEqual(state.snapshot(ConfigPatch), []);
  },

  async "a plan announces the probes and the canary reboot, or says why there is none"(
    { state },
    { preview },
  ) {
    const module = "machine: {kernel: {modules: [{name: nbd, parameters: [max_part=8]}]}}";
    const setPolicy = (canaryReboots: boolean) =>
      putResource(state, RiskPolicy, { id: RISK_POLICY_ID, spec: { canaryReboots } });
    match(
      wordsOf(await preview(patch("time", "machine: {time: {servers: [ntp.example]}}"))),
      /^NOTHING Tests the change of machine.time.servers on one machine first, with a time query, a new container, and pods that use the pod network, Services and DNS\.$/m,
    );
    match(
      wordsOf(
        await preview(
          patch("seccomp", "machine: {seccompProfiles: [{name: a.json, value: {a: b}}]}"),
        ),
      ),
      /^! The change of machine.seccompProfiles takes effect only for new pods/m,
    );
    await setPolicy(true);
    match(wordsOf(await preview(patch("module", module))), /^REBOOTS Reboots one machine first/m);
    const ofPlane = { ...OF_ONE, [label.LABEL_MACHINE_SET]: "one-control-planes" };
    match(
      wordsOf(await preview(put(ConfigPatch, "module", { data: module }, ofPlane))),
      /^! Only a boot can test .* a reboot would take the Kubernetes API down/m,
    );
    await setPolicy(false);
    match(wordsOf(await preview(patch("module", module))), /^! .* canary reboots are off/m);
  },

  async "a previewed configuration equals the applied one, with origins and without secrets"(
    { ids: [machine = ""], state },
    { client, preview },
  ) {
    const changes = [
      LABELS,
      patch(
        "a",
        "machine: {nodeLabels: {floor: ground}, registries: {config: {r.test: {auth: {username: u, password: hunter2}}}}}",
      ),
    ];
    const { text, patches, origins } = await client.machineConfig({ machine, changes });
    const originOf = (words: string) =>
      patches[(origins[text.split("\n").findIndex((line) => line.includes(words))] ?? 0) - 1];
    deepStrictEqual(["floor: first", "username", "clusterName"].map(originOf), [
      "b",
      "a",
      undefined,
    ]);
    const shown = text + JSON.stringify(await preview(...changes));
    for (const { resource } of changes) await state.create(RawResource.fromWire(resource));
    const stored = () =>
      peekResource(state, ClusterMachineConfig, machine)?.spec.data ?? new Uint8Array();
    await poll(() => strictEqual(redactedText(stored()), text));
    const secrets = new TextDecoder().decode(stored()).match(
      /(?<=(?:key|token|secret|password)(?:: |=))\S{7,}/gi,
    ) ?? [];
    ok(secrets.length > 8);
    deepStrictEqual(secrets.filter((secret) => shown.includes(secret)), []);
    // The diff starts from what a machine runs, and only the canary gets the credentials at once.
    await poll(() =>
      ok(
        listResources(state, ClusterMachineConfigStatus).some(({ spec }) =>
          spec.redactedCurrentMachineConfig.includes("username: u")
        ),
      )
    );
    const again = await preview(LABELS, removal(ConfigPatch, "a"));
    deepStrictEqual([again.outcomes, again.versions[0]?.version], [["unchanged", "deleted"], 1]);
    match(again.effects.map(({ diff }) => diff).join("\n"), /^- +username: u$/m);
  },

  async "removals, upgrades and restores report their impact"({ ids, state }, { preview }) {
    strictEqual(
      wordsOf(await preview(removal(MachineSetNode, ids[1]))),
      "DATA_LOSS Drains and wipes 1 machine of one-workers.",
    );
    match(
      wordsOf(await preview(removal(Cluster, "one"))),
      /Wipes 1 machine.*\nDATA_LOSS Deletes etcd.*\nDATA_LOSS Wipes 2 machines/,
    );
    const plane = put(MachineSetNode, ids[3] ?? "", {}, {
      ...OF_ONE,
      [label.LABEL_MACHINE_SET]: "one-control-planes",
      [label.LABEL_CONTROL_PLANE_ROLE]: "",
    });
    match(wordsOf(await preview(plane)), /! etcd will have 2 members, of which none may fail/);
    match(
      wordsOf(await preview(plane, removal(MachineSetNode, ids[0]))),
      /! The removal .* will wait: etcd would be lost/,
    );
    const talosVersion =
      state.snapshot(OfferedTalosVersion).map(({ metadata }) => metadata.id).find((id) =>
        id.startsWith("1.13.")
      ) ?? "";
    match(
      wordsOf(await preview(put(Cluster, "one", { ...VERSIONS, talosVersion }))),
      /^REBOOTS .*control-planes.*\nREBOOTS Drains 2 machines .* 1 at a time/,
    );
    deepStrictEqual(
      (await preview(put(KernelArgs, ids[2] ?? "", { args: ["quiet"] }))).actions.flatMap((
        { machines },
      ) => machines),
      [ids[2]],
    );
    match(
      wordsOf(await preview(put(EtcdRecovery, "one", { request: "1" }))),
      /^DATA_LOSS Wipes etcd on 1 control plane/,
    );
  },

  async "a preview requires the permissions of the write, and reveals nothing without them"(ui) {
    await grant(ui.state, ["tenant@serviceaccount.omni.sidero.dev", "Operator", "two"]);
    for (const [name, role] of [["reader", "Reader"], ["tenant", "None"]] as const) {
      using visitor = await connect(ui, name, role);
      const { problems, actions, effects, versions } = await visitor.preview(
        LABELS,
        removal(Cluster, "one"),
        { resource: Uint8Array.of(255) },
      );
      deepStrictEqual(problems.map(({ code }) => code), [
        Code.PermissionDenied,
        Code.PermissionDenied,
        Code.InvalidArgument,
      ]);
      deepStrictEqual([actions, effects, versions[0]?.version], [[], [], 0]);
      await rejects(visitor.client.machineConfig({ machine: ui.ids[0] ?? "" }), {
        code: "permissionDenied",
      });
    }
  },

  async "a label that makes a machine class allocate the machine is reported"(
    { state, ids },
    { preview },
  ) {
    const [id = ""] = ids.slice(-1);
    for (
      const { resource } of [
        put(MachineClass, "gpu", { matchLabels: ["gpu"] }),
        put(MachineSet, "one-gpu", { machineAllocation: { name: "gpu", machineCount: 1 } }, {
          ...OF_ONE,
          [label.LABEL_WORKER_ROLE]: "",
        }),
      ]
    ) await state.create(RawResource.fromWire(resource));
    strictEqual(wordsOf(await preview(put(MachineLabel, id, {}, { site: "a" }))), "");
    match(
      wordsOf(await preview(put(MachineLabel, id, {}, { gpu: "" }))),
      /^REBOOTS Adds 1 machine to one-gpu: installs/,
    );
  },

  async "a new cluster gets the previewed machines, and scaling down wipes them"(
    { until, state },
    { preview },
  ) {
    const set = (id: string, role: string, machineCount: number) =>
      put(MachineSet, id, { machineAllocation: { name: "all", machineCount } }, {
        [label.LABEL_CLUSTER]: "two",
        [role]: "",
      });
    const changes = [
      put(MachineClass, "all", { matchLabels: [label.LABEL_ARCH] }),
      put(Cluster, "two", VERSIONS),
      set("two-control-planes", label.LABEL_CONTROL_PLANE_ROLE, 1),
      set("two-workers", label.LABEL_WORKER_ROLE, 3),
    ];
    deepStrictEqual((await preview(...changes.slice(3))).outcomes, ["refused"]);
    const reply = await preview(...changes);
    match(wordsOf(reply), /overwrites \/dev\/[^]*! two-workers will wait for 2 more machines/);
    for (const { resource } of changes) await state.create(RawResource.fromWire(resource));
    const taken = (id: string) =>
      listResources(state, ClusterMachineStatus, { [label.LABEL_MACHINE_SET]: id }).map((
        { metadata },
      ) => metadata.id);
    await poll(() =>
      deepStrictEqual(
        ["two-control-planes", "two-workers"].map(taken),
        reply.actions.slice(0, 2).map(({ machines }) => machines),
      )
    );
    const [wipe] = (await preview(set("two-workers", label.LABEL_WORKER_ROLE, 0))).actions;
    deepStrictEqual([wipe?.weight, wipe?.machines], [Weight.DATA_LOSS, taken("two-workers")]);
    // Generating the cluster's keys cannot be cancelled, and must end before the test does.
    await until("the secrets exist", () => listResources(state, ClusterSecret).length === 2);
  },

  async "no machine with a configuration in try mode gets a dry run"(
    { server, state, fleet },
    { preview },
  ) {
    await poll(() =>
      ok(
        listResources(state, ClusterMachineStatus, OF_ONE).every(({ spec }) =>
          spec.ready && spec.configUpToDate
        ),
      )
    );
    await server.stopControllers();
    const dryRuns = () => fleet.machines.map(({ calls }) => calls.get(APPLY_DRY_RUN));
    const before = dryRuns();
    for (const status of listResources(state, ClusterMachineConfigStatus, OF_ONE)) {
      await replaceResource(state, ClusterMachineConfigStatus, status, {
        spec: {
          ...status.spec,
          trial: create(ConfigTrialSchema, { step: TrialStep.SENT, lengthMs: 60_000, attempt: 1 }),
        },
      });
    }
    match(wordsOf(await preview(patch("env", "machine: {env: {A: b}}"))), /may reboot 2 machines/);
    deepStrictEqual(dryRuns(), before);
  },

  async "a machine that waits for an input of its own does not refuse a patch"(
    { state, ids: [plane = ""] },
    { preview },
  ) {
    const { metadata, protoSpec } = await state.get(refOf(MachineJoinConfig, plane));
    const draft = { metadata: { ...metadata, finalizers: [] }, protoSpec, yamlSpec: "" };
    await state.update(draft, metadata);
    await state.destroy(metadata, metadata);
    const words = wordsOf(await preview(patch("env", "machine: {env: {A: b}}")));
    match(words, /! 1 machine will still get no new configuration: waiting/);
  },
};

Deno.test("previews of a running cluster", async (t) => {
  await using ui = await startUi({
    machines: 5,
    cluster: 3,
    secured: true,
    config: { api: { tls: { enabled: false } } },
  });
  const admin = await connect(ui, "admin", "Admin");
  try {
    for (const [name, step] of Object.entries(STEPS)) await t.step(name, () => step(ui, admin));
  } finally {
    admin.channel.close();
  }
});
