// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tests a bare-metal machine in two clusters, one after the other, with a static provider that
// controls its power through IPMI.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { refOf } from "../../lib/cosi/resource.ts";
import { createResource, peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { MachineStatusSpec_PowerState as Power } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { LABEL_READY_TO_USE } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { MachineClass, MachineStatus } from "../../resources/machine/machine.ts";
import { BMCConfig, InfraMachineBMCConfig } from "../../resources/provider/bmc_config.ts";
import {
  InfraMachine,
  InfraMachineConfig,
  InfraMachineRegistration,
  InfraMachineStatus,
} from "../../resources/provider/infra_machine.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { Board } from "./board.ts";
import { buildSdk, Program, providerTest, serveAnswers } from "./programs.ts";
import {
  createClusterOfClass,
  inSteps,
  type Site,
  startProviderServer,
  until,
  untilNone,
  untilReady,
} from "./site.ts";
import { unprotect } from "../support/unprotect.ts";

interface Run extends Site {
  readonly board: Board;
  readonly id: string;
}

function untilOff({ server: { state }, id }: Run): Promise<void> {
  return until(
    state,
    "it is off",
    () => peekResource(state, MachineStatus, id)?.spec.powerState === Power.OFF,
  );
}

async function accepts(run: Run): Promise<void> {
  const { server: { state }, admin, batuta, board, id } = run;
  await until(
    state,
    "it is seen",
    () => peekResource(state, MachineStatus, id)?.spec.schematic?.inAgentMode,
  );
  strictEqual(
    peekResource(state, MachineStatus, id)?.metadata.labels[LABEL_READY_TO_USE],
    undefined,
  );
  await createResource(admin.state, InfraMachineBMCConfig, id, { spec: { ipmi: board.ipmi } });
  await batuta(`ctl provider reject ${id}`);
  match(await batuta("ctl provider status metal"), /rejected/);
  await rejects(
    admin.management.machinePowerOn({ machineId: id }),
    /accepted machines only/,
  );
  match(await batuta(`ctl provider accept ${id}`, 2), /add --wipe/);
  deepStrictEqual(board.history, ["agent"]);
  await batuta(`ctl provider accept ${id} --wipe --wait`);
  deepStrictEqual(board.history, ["agent", "wipe"]);
  await untilOff(run);
  deepStrictEqual(board.history.splice(0), ["agent", "wipe"]);
  match(await batuta(`ctl provider power-cycle ${id}`, 1), /it is powered off.*power-on/);
}

async function keepsOthersOut({ server, admin, id }: Run): Promise<void> {
  await createResource(admin.state, InfraProvider, "other", { spec: {} });
  const [own, other] = [
    await server.as("infra-provider:metal", "InfraProvider"),
    await server.as("infra-provider:other", "InfraProvider"),
  ];
  for (const type of [InfraMachine, InfraMachineStatus, InfraMachineRegistration, BMCConfig]) {
    deepStrictEqual([(await own.state.list(type)).length, (await other.state.list(type)).length], [
      1,
      0,
    ]);
    await rejects(other.state.teardown(refOf(type, id)), /Cannot teardown/);
  }
  const machine = peekResource(server.state, InfraMachine, id);
  ok(machine);
  await rejects(
    replaceResource(own.state, InfraMachine, machine, { spec: { wipeId: "9" } }),
    /only its own finalizers/,
  );
  await rejects(
    replaceResource(admin.state, InfraMachine, machine, { spec: { wipeId: "9" } }),
    /written by the server/,
  );
  await rejects(own.state.list(InfraMachineConfig), /providers are not allowed/);
  await rejects((await server.as("operator", "Operator")).state.list(BMCConfig), /Admin/);
  await rejects(
    (await server.as("reader", "Reader")).management.machinePowerOn({ machineId: id }),
    /Operator/,
  );
}

async function serves({ server: { state }, admin, batuta, board, id }: Run): Promise<void> {
  await rejects(
    createResource(admin.state, MachineClass, "lab", {
      spec: { autoProvision: { providerId: "metal" } },
    }),
    /static provider/,
  );
  await createResource(admin.state, MachineClass, "lab", {
    spec: { matchLabels: ["omni.sidero.dev/infra-provider/metal/rack=7"] },
  });
  await createClusterOfClass(admin.state, "one");
  await untilReady(state, 1);
  await until(
    state,
    "it counts as installed",
    () => peekResource(state, InfraMachineStatus, id)?.spec.installed,
  );
  deepStrictEqual(board.history.splice(0), ["1.12.11"]);
  match(
    await batuta(`ctl provider reject ${id}`, 1),
    /must not change while the machine is in cluster "one"/,
  );
}

async function switches(run: Run): Promise<void> {
  const { server: { state }, batuta, board, id } = run;
  match(await batuta(`ctl machine shutdown ${id}`), /power-on/);
  await untilOff(run);
  ok(peekResource(state, InfraMachineStatus, id)?.spec.lastPowerOffId);
  deepStrictEqual(board.history.splice(0), []);
  match(await batuta(`ctl machine power-on ${id} --timeout 2m`), /is powered on/);
  await until(state, "it is back", () => board.machine?.view().address);
  deepStrictEqual(board.history.splice(0), ["1.12.11"]);
}

async function cycles({ server: { state }, batuta, board, id }: Run): Promise<void> {
  const isCordoned = () => peekResource(state, InfraMachine, id)?.spec.cordoned;
  await batuta(`ctl provider cordon ${id}`);
  await until(state, "it is cordoned", isCordoned);
  match(await batuta(`ctl provider power-cycle ${id}`, 1), /not cordoned/);
  await batuta(`ctl provider uncordon ${id}`);
  await until(state, "it is not cordoned", () => !isCordoned());
  deepStrictEqual(board.history.splice(0), []);
  match(await batuta(`ctl provider power-cycle ${id} --wait`), /is restarted/);
  await until(
    state,
    "it is back",
    () => board.history.length && board.machine?.view().clusterName === "one",
  );
  deepStrictEqual(board.history.splice(0), ["1.12.11"]);
}

async function changesCluster({ server: { state }, admin, board, id }: Run): Promise<void> {
  board.isWipeHeld = true;
  await createClusterOfClass(admin.state, "two");
  await unprotect(admin.state, "one");
  await admin.state.teardown(refOf(Cluster, "one"));
  await until(
    state,
    "the agent runs",
    () => peekResource(state, MachineStatus, id)?.spec.schematic?.inAgentMode,
  );
  deepStrictEqual(state.snapshot(MachineSetNode), []);
  board.isWipeHeld = false;
  await untilReady(state, 1);
  deepStrictEqual([...board.history, board.machine?.view().clusterName], [
    "agent",
    "wipe",
    "1.12.11",
    "two",
  ]);
}

async function ends(run: Run): Promise<void> {
  const { server: { state }, admin, batuta } = run;
  match(await batuta("ctl provider delete metal", 1), /machines in clusters/);
  await unprotect(admin.state, "two");
  await admin.state.teardown(refOf(Cluster, "two"));
  await untilNone(state, Cluster);
  await until(
    state,
    "it is wiped",
    () => run.board.history.at(-1) === "wipe" && !run.board.machine,
  );
  await batuta("ctl provider delete metal");
  await untilNone(
    state,
    Link,
    InfraMachine,
    InfraMachineStatus,
    InfraMachineConfig,
    InfraMachineBMCConfig,
    BMCConfig,
  );
}

providerTest(
  "a machine of a static provider",
  async (t) => {
    const program = await buildSdk();
    await using cleanup = new AsyncDisposableStack();
    const site = await startProviderServer(cleanup);
    const environment = await site.register("metal");
    const kernelArgs =
      peekResource(site.server.state, ProviderJoinConfig, "metal")?.spec.config?.kernelArgs ?? [];
    const board = cleanup.use(new Board(site.folder, kernelArgs.join(" ")));
    const { url } = cleanup.use(serveAnswers(board.answers));
    const provider = cleanup.use(new Program([program, "static"], { ...environment, SITE: url }));
    await until(
      site.server.state,
      "it is offered",
      () => site.server.state.snapshot(InfraMachine).length,
    );
    await inSteps(t, { ...site, board, id: board.hardware.uuid }, {
      "is wiped and switched off once it is accepted": accepts,
      "is out of reach of other providers": keepsOthersOut,
      "is started for the cluster that takes it": serves,
      "stays off after a shutdown until it is powered on": switches,
      "is restarted by its BMC unless it is cordoned": cycles,
      "is wiped before the next cluster, and comes back without its node token": changesCluster,
      "is removed with its provider": ends,
    });
    doesNotMatch(provider.output, /PermissionDenied/);
  },
  "ipmi_sim",
  "ipmitool",
);
