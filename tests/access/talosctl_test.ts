// SPDX-License-Identifier: AGPL-3.0-or-later

// Runs unmodified talosctl and omnictl, and `batuta ctl`, against a server with authentication.

import {
  deepStrictEqual,
  doesNotMatch,
  match,
  notStrictEqual,
  ok,
  strictEqual,
} from "node:assert/strict";
import { enrol } from "../../access/accounts/testing.ts";
import { destroyAccount } from "../../access/accounts/users.ts";
import { createResource, peekResource } from "../../lib/cosi/typed.ts";
import { rolesOfCertificate } from "../../lab/api/access.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { AccessPolicy } from "../../resources/auth/access_policy.ts";
import type { Role } from "../../resources/auth/roles.ts";
import { ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { knownTokens } from "../../server/join/known_tokens.ts";
import { parseTalosconfig } from "../../talos/config/secrets/talosconfig.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { JOIN_TOKEN, within } from "../support/server_process.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { type Fleet, type Program, programOf, startFleet } from "../support/talos_fleet.ts";
import { BATUTA } from "../support/program.ts";
import { WITH_FULL_TIER } from "../support/full_tier.ts";

type Programs = Readonly<Record<"talosctl" | "ctl" | "omnictl", Program>>;

async function programsOf(fleet: Fleet, role: Role, name = role.toLowerCase()): Promise<Programs> {
  const { server, home } = fleet;
  const { serviceKey } = await enrol(server.state, `${name}@example.org`, role);
  const ctl = [...BATUTA, "ctl", "--endpoint", server.url, "--ca", "ca.pem"];
  return {
    talosctl: programOf(fleet, ["talosctl"], serviceKey),
    omnictl: programOf(fleet, [`${home}/omnictl`], serviceKey),
    ctl: programOf(fleet, ctl, serviceKey),
  };
}

function nameOf(machine: EmulatedMachine): string {
  return machine.view().hostname;
}

async function mergesContexts(fleet: Fleet): Promise<void> {
  const { ctl, talosctl } = await programsOf(fleet, "Reader");
  await talosctl.succeed("config add elsewhere");
  await ctl.succeed("talosconfig");
  await ctl.succeed("talosconfig one");
  match(await talosctl.succeed("config contexts"), /batuta .*\n\* +batuta-one .*\n +elsewhere/);
  strictEqual((Deno.statSync(`${fleet.home}/talosconfig`).mode ?? 0) & 0o777, 0o600);
  await ctl.fail("talosconfig oen", /did you mean "one"/);
}

async function reads(fleet: Fleet): Promise<void> {
  const { talosctl } = await programsOf(fleet, "Reader");
  const { first, worker } = fleet.machines;
  const [a, b] = [nameOf(first), worker.uuid.toUpperCase()];
  match(await talosctl.succeed(`version -n ${a}`), new RegExp(`NODE: +${a}\\s+Tag: +v1.12.11`));
  for (
    const [command, word] of [
      ["version", ""],
      ["services", "kubelet +Running +OK"],
      ["get disks", "Disk"],
      ["get hostname", "HostnameStatus"],
      ["dmesg", "Linux version"],
      ["logs kubelet", "Kubelet version"],
    ]
  ) {
    const text = await talosctl.succeed(`${command} -n ${a},${b}`);
    for (const node of [a, b]) match(text, new RegExp(`${node}.*${word}`));
  }
  match(
    await talosctl.succeed(`etcd members -n ${first.hardware.address}`),
    new RegExp(nameOf(fleet.machines.third)),
  );
  await talosctl.fail(
    `version -n ${a}x`,
    new RegExp(`"${a}x" in cluster "one": machines that you can access: ${a}`),
  );
  await talosctl.fail(`logs nothing -n ${a}`, /log "nothing" was not registered/);
  await using events = talosctl.start(`events --tail -1 -n ${a}`);
  await events.until(/MachineStatusEvent\s+RUNNING/);
}

async function follows(fleet: Fleet): Promise<void> {
  const node = nameOf(fleet.machines.worker);
  const leaver = await programsOf(fleet, "Reader", "leaver");
  await using logs = leaver.talosctl.start(`logs -f kubelet -n ${node}`);
  await using watch = leaver.talosctl.start(`get svc --watch -n ${node}`);
  await Promise.all([logs.until(/Kubelet version/), watch.until(/true/)]);
  await (await programsOf(fleet, "Operator")).talosctl.succeed(
    `service kubelet restart -n ${node}`,
  );
  await Promise.all([logs.until(/(Kubelet version[^]*){2}/), watch.until(/false/)]);
  await destroyAccount(fleet.server.state, "leaver@example.org");
  // The watch prints no error when it is cut off, because talosctl keeps retrying.
  match((await logs.ended).text, /Unauthenticated/);
}

async function refuses(fleet: Fleet): Promise<void> {
  const { worker, spare } = fleet.machines;
  const node = `-n ${nameOf(worker)}`;
  const admin = (await programsOf(fleet, "Admin")).talosctl;
  await admin.fail(`reset --wait=false ${node}`, /batuta ctl delete machinesetnode/);
  await admin.fail(`apply-config -f ca.pem ${node}`, /ConfigPatch/);
  await admin.fail(`kubeconfig - ${node}`, /batuta ctl kubeconfig/);
  await admin.fail(`read /system/state/config.yaml ${node}`, /hold the keys/);
  const reader = (await programsOf(fleet, "Reader")).talosctl;
  await reader.fail(`reboot --wait=false ${node}`, /Operator/);
  await reader.fail(`get staticpods ${node}`, /Operator/);
  await reader.fail(`--context batuta version -n ${spare.uuid}`, /Operator/);
  const guest = (await programsOf(fleet, "None")).talosctl;
  await guest.fail(`version ${node}`, /PermissionDenied/);
  await guest.fail(`--context batuta version ${node}`, /machines that you can access: none/);
  const rules = [{ users: ["none@example.org"], clusters: ["one"], role: "Operator" }];
  await createResource(fleet.server.state, AccessPolicy, "access-policy", { spec: { rules } });
  await guest.succeed(`--context batuta get staticpods ${node}`);
  const text = await guest.fail(`--context batuta version -n ${spare.uuid}`, /Cannot find machine/);
  doesNotMatch(text, new RegExp(nameOf(spare)));
  deepStrictEqual([worker.calls.get("Reset"), worker.calls.get("Reboot")], [undefined, undefined]);
}

async function keepsSecrets(fleet: Fleet): Promise<void> {
  const { talosctl } = await programsOf(fleet, "Admin");
  const { worker, spare } = fleet.machines;
  // An installed image has no join token on its command line, but Talos may log the configured URL.
  worker.writeLog(`[talos] cannot reach grpc://127.0.0.1:1?jointoken=${JOIN_TOKEN}`);
  for (const { uuid } of [worker, spare]) {
    const node = `--context batuta -n ${uuid}`;
    for (const type of ["mc", "meta", "uniquemachinetokens", "siderolinkconfigs", "linkspecs"]) {
      await talosctl.fail(`get ${type} -o yaml ${node}`, /through the server: they hold/);
    }
    const more = uuid === worker.uuid ? ["dmesg", "logs kernel", "get extensions -o yaml"] : [];
    for (const command of ["get cmdline -o yaml", ...more]) {
      const text = await talosctl.succeed(`${command} ${node}`);
      const hasNoSecret = uuid === worker.uuid && command.startsWith("get cmdline");
      match(text, hasNoSecret ? /siderolink\.api=/ : /REDACTED/);
      for (const token of knownTokens(fleet.server.state, uuid)) ok(!text.includes(token), command);
    }
  }
}

async function reboots(fleet: Fleet): Promise<void> {
  const { talosctl, ctl } = await programsOf(fleet, "Operator");
  const { worker, third, spare } = fleet.machines;
  const before = [worker.bootId, third.bootId];
  match(
    await talosctl.succeed(`reboot -n ${nameOf(worker)},${nameOf(third)}`),
    /post check passed/,
  );
  ok(!before.includes(worker.bootId) && !before.includes(third.bootId));
  const { bootId } = worker;
  match(await ctl.succeed(`machine reboot ${nameOf(worker)}`), /is back/);
  notStrictEqual(worker.bootId, bootId);
  strictEqual(worker.view().stage, "running");
  await ctl.fail(`machine reboot ${nameOf(spare)}`, /needs Talos 1.13/);
}

async function showsOverviews(fleet: Fleet): Promise<void> {
  // This user's only permissions come from the access policy.
  const { ctl } = await programsOf(fleet, "None");
  const { worker, spare } = fleet.machines;
  const name = nameOf(worker);
  match(await ctl.succeed("cluster status --timeout 2m"), new RegExp(`└─ ${name} .*: ready\n$`));
  match(await ctl.succeed("cluster list"), /one +running +yes +4 +4 +1.12.11/);
  const own = await ctl.succeed("machine list");
  match(
    own,
    new RegExp(`${name} +${worker.uuid} +one +worker +ready .* ${worker.hardware.address}`),
  );
  ok(!own.includes(spare.uuid));
  match(await ctl.succeed("complete -- machine reboot t"), new RegExp(`^${name}$`, "m"));
  match(
    await ctl.succeed(`get machinestatus ${name}`),
    new RegExp(`${worker.uuid} .*${name} +true .* worker +one`),
  );
  match(await ctl.succeed(`machine logs ${name}`), /Linux version/);
  const all = await (await programsOf(fleet, "Reader")).ctl.succeed("machine list -o wide");
  match(all, new RegExp(`${spare.uuid} .* maintenance .*GiB`));
}

async function servesOmnictl(fleet: Fleet): Promise<void> {
  const { home, machines: { first, second, third, worker } } = fleet;
  await buildGo("omnictl", `${home}/omnictl`);
  const { omnictl, talosctl, ctl } = await programsOf(fleet, "Admin");
  await omnictl.succeed("talosconfig -c one fetched");
  await talosctl.succeed(`--talosconfig fetched version -n ${worker.uuid}`);
  await (await programsOf(fleet, "Operator")).omnictl.fail(
    "talosconfig -c one --break-glass glass",
    /Admin/,
  );
  await omnictl.succeed("talosconfig -c one --break-glass glass");
  const direct = parseTalosconfig(await Deno.readTextFile(`${home}/glass`)).contexts.get(
    "batuta-one-break-glass",
  );
  deepStrictEqual([...rolesOfCertificate(direct?.client?.crt ?? "")], ["os:operator"]);
  deepStrictEqual(
    direct?.endpoints.toSorted(),
    [first, second, third].map(({ hardware }) => hardware.address),
  );
  match(await ctl.succeed("cluster status"), /break-glass credentials/);
  await omnictl.succeed(`machine shutdown ${worker.uuid}`);
  await startAgain(worker);
}

async function startAgain(machine: EmulatedMachine): Promise<void> {
  await machine.until(({ stage }) => stage === "off");
  machine.powerOn();
  await machine.until(({ stage }) => stage === "running");
}

async function shutsDown(fleet: Fleet): Promise<void> {
  const { ctl, talosctl } = await programsOf(fleet, "Operator");
  const { second, third, worker } = fleet.machines;
  await ctl.succeed("cluster status --timeout 2m");
  await using tree = ctl.start("cluster status --watch");
  await tree.until(/4\/4 healthy/);
  await ctl.succeed(`machine shutdown ${nameOf(third)}`);
  await tree.until(/shutting down\n.*! /);
  await ctl.fail(`machine reboot ${nameOf(second)}`, /no quorum, with 1 of 3/);
  await ctl.fail("cluster status --timeout 0", /is not ready after/);
  await talosctl.succeed(`shutdown -n ${nameOf(worker)}`);
  await Promise.all([third, worker].map(startAgain));
}

async function namesTheDisconnected(fleet: Fleet): Promise<void> {
  const { talosctl } = await programsOf(fleet, "Operator");
  const { dead, spare } = fleet.machines;
  await within(
    DEADLINE_MS,
    "it is given up",
    () => peekResource(fleet.server.state, Machine, dead.uuid)?.spec.connected === false,
  );
  await talosctl.fail(`--context batuta version -n ${dead.uuid}`, /not connected since 2/);
  const { text } = await talosctl.start(`--context batuta version -n ${dead.uuid},${spare.uuid}`)
    .ended;
  match(text, /not connected since/);
  match(text, new RegExp(`NODE: +${spare.uuid}`));
}

async function removesTheTaint(fleet: Fleet): Promise<void> {
  const { ctl } = await programsOf(fleet, "Admin");
  await ctl.succeed("talosconfig one --break-glass emergency");
  ok(peekResource(fleet.server.state, ClusterTaint, "one"));
  await ctl.succeed("cluster set one --deletion-protection off");
  await ctl.succeed(`delete machinesetnode ${nameOf(fleet.machines.worker)}`);
  await ctl.succeed("delete cluster one");
  strictEqual(peekResource(fleet.server.state, ClusterTaint, "one"), undefined);
}

Deno.test({
  name: "users reach machines through a server with accounts",
  ignore: !hasProgram("talosctl", "version", "--client"),
  async fn(t) {
    await using fleet = await startFleet();
    await t.step("ctl talosconfig merges", () => mergesContexts(fleet));
    await t.step("talosctl reads one machine and several", () => reads(fleet));
    await t.step("streams follow, and end with their user", () => follows(fleet));
    await t.step("refusals say what to do, by role and policy", () => refuses(fleet));
    await t.step("no secret leaks, even in maintenance mode", () => keepsSecrets(fleet));
    if (!WITH_FULL_TIER) return;
    await t.step("a reboot is followed to its end", () => reboots(fleet));
    await t.step("ctl shows machines and clusters", () => showsOverviews(fleet));
    await t.step({
      name: "omnictl fetches talosconfigs and shuts a machine down",
      ignore: !hasProgram("go", "version"),
      fn: () => servesOmnictl(fleet),
    });
    await t.step("a shutdown shows in the tree and protects etcd", () => shutsDown(fleet));
    await t.step("a disconnected machine is named", () => namesTheDisconnected(fleet));
    await t.step("a taint is deleted with its cluster", () => removesTheTaint(fleet));
  },
});
