// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// On a server from `batuta init`, an older provider and an encrypted cluster join without TLS,
// by the commands that the server prints.

import { doesNotMatch, match, ok, strictEqual } from "node:assert/strict";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { startInitializedServer } from "../support/initialized_server.ts";
import { freeTcpPort } from "../support/ports.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { PACE } from "../support/talos_site.ts";
import { LabCloud } from "./lab_cloud.ts";
import { buildSdk, Program, providerTest, serveAnswers } from "./programs.ts";
import { emptyDisk } from "../../lab/disk.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { readSchematic } from "../../lab/images/schematic.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { createWorld } from "../../lab/world.ts";
import { changeSchematic } from "../../talos/config/schematic_text.ts";

const VERSIONS = `--talos ${TALOS_VERSION} --kubernetes 1.34.1 --yes`;

async function startDefaultServer(cleanup: AsyncDisposableStack) {
  const address = `127.0.0.1:${freeTcpPort()}`;
  const server = await startInitializedServer(cleanup, () =>
    Promise.resolve({
      machineApiAdvertisedUrl: address,
      "siderolink.bindAddress": address,
      "kubernetesReleases.discover": false,
      talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1"] }],
    }));
  const ctl = (line: string, code = 0) => server.run(code, "ctl", ...line.split(" "));
  const until = (line: string, pattern: RegExp) =>
    within(DEADLINE_MS, `${line} shows ${pattern}`, async () => pattern.test(await ctl(line)));
  return { server, ctl, until };
}

providerTest("a provider whose SDK drops the join CA works after one command", async () => {
  const program = await buildSdk("1.9");
  await using cleanup = new AsyncDisposableStack();
  const { server, ctl, until } = await startDefaultServer(cleanup);
  const cloud = cleanup.use(new LabCloud());
  const variables = (await ctl("provider create lab")).matchAll(/^(OMNI_\w+)=(.*)$/gm);
  cleanup.use(
    new Program([program, "dynamic"], {
      ...Object.fromEntries(variables.map((line) => line.slice(1))),
      PROVIDER_ID: "lab",
      SITE: cleanup.use(serveAnswers(cloud.answers)).url,
      JOIN: "user data",
      SSL_CERT_FILE: `${server.host}/data/api/ca.pem`,
    }),
  );
  await until("provider status lab", /not known whether provider "lab"/);
  const file = `${server.laptop}/class.yaml`;
  const machineClass = {
    metadata: { type: "MachineClasses.omni.sidero.dev", id: "lab" },
    spec: { autoprovision: { providerid: "lab", providerdata: "cores: 2" } },
  };
  await Deno.writeTextFile(file, JSON.stringify(machineClass));
  await ctl(`apply -f ${file}`);
  const created = await ctl(
    `cluster create prod --control-planes 1 --class lab ${VERSIONS} --no-wait`,
  );
  const advice = /run "batuta ctl ([^"]+)"/.exec(created.replace(/\s+/g, " "))?.[1];
  ok(advice, created);
  await until("provider status lab", /has not joined yet/);
  match(await ctl(`${advice} --yes`), /join token[^]*unencrypted[^]*Replaces 1 machine request/);
  await until("machine list", /prod +control-plane +ready/);
  await within(DEADLINE_MS, "the first machine is destroyed", () => cloud.machines.size === 1);
  strictEqual(cloud.made, 2);
  for (const machine of cloud.machines.values()) match(machine.config ?? "", /apiUrl: https:/);
  doesNotMatch(await ctl("provider status lab"), /join CA/);
});

Deno.test("an encrypted cluster boots without TLS, and no other machine changes", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const { server, ctl, until } = await startDefaultServer(cleanup);
  const kernelArgs = (await ctl("jointoken kernel-args")).trim();
  const world = createWorld(Date.now);
  const boot = (index: number, options: MachineOptions): EmulatedMachine => {
    const hardware = hardwareOf("site", index);
    const machine = startMachine({
      ...options,
      hardware,
      world,
      bindAddress: "127.0.0.1",
      pace: PACE,
    });
    return cleanup.adopt(machine, () => machine.close());
  };
  const { id, text } = readSchematic(changeSchematic("", kernelArgs.split(" ")));
  const installation = {
    disk: "/dev/vda",
    image: "",
    version: `v${TALOS_VERSION}`,
    schematic: id,
    schematicText: text,
  };
  const fresh = boot(1, { kernelArgs });
  // It must get a new image before its disks are locked.
  const installed = boot(2, { kernelArgs, disk: { ...emptyDisk(), installation } });
  const other = boot(3, { kernelArgs });
  await until("machine list", /(?:maintenance[^]*){3}/);
  const { bootId, config } = other;

  const isCreated = await t.step("the cluster is created as the refusal advises", async () => {
    const create =
      `cluster create prod --control-planes ${fresh.uuid} --workers ${installed.uuid} --disk-encryption ${VERSIONS}`;
    const option = /--join-transport \w+/.exec(await ctl(create, 1))?.[0];
    const created = await ctl(`${create} ${option} --timeout 120s`);
    match(created.replace(/\s+/g, " "), /node token unencrypted/);
    match(fresh.config ?? "", /apiUrl: https:/);
    match(await ctl("cluster set prod --join-transport tls --yes", 1), /unable to boot/);
    strictEqual(other.bootId, bootId);
    strictEqual(other.config, config);
  });

  if (!isCreated) return;
  await t.step("it boots after a power failure of the site", async () => {
    await server.stop("SIGTERM");
    for (const machine of [fresh, installed]) await machine.powerOff();
    await server.start();
    for (const machine of [fresh, installed]) {
      machine.powerOn();
      await machine.until(
        ({ isReady, clusterName }) => isReady && clusterName === "prod",
        AbortSignal.timeout(DEADLINE_MS),
      );
    }
    await ctl("address status");
  });
});
