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
  await until("cluster list", /prod .* 1\/1/);
  await within(DEADLINE_MS, "the first machine is destroyed", () => cloud.machines.size === 1);
  strictEqual(cloud.made, 2);
  for (const machine of cloud.machines.values()) match(machine.config ?? "", /apiUrl: https:/);
  doesNotMatch(await ctl("provider status lab"), /join CA/);
});

Deno.test("an encrypted cluster boots without TLS, and no other machine changes", async () => {
  await using cleanup = new AsyncDisposableStack();
  const { server, ctl, until } = await startDefaultServer(cleanup);
  const kernelArgs = (await ctl("jointoken kernel-args")).trim();
  const boot = async (): Promise<EmulatedMachine> => {
    const options = { kernelArgs, bindAddress: "127.0.0.1", pace: PACE };
    const machine = cleanup.adopt(startMachine(options), (each) => each.close());
    await until("machine list -o wide", new RegExp(`${machine.uuid}.*maintenance`));
    return machine;
  };
  const [fresh, used] = [await boot(), await boot()];
  await ctl(`cluster create open --control-planes ${used.uuid} ${VERSIONS}`);
  const { bootId, config } = used;

  const create = `cluster create prod --control-planes ${fresh.uuid} --disk-encryption ${VERSIONS}`;
  match(await ctl(create, 1), /--join-transport plaintext/);
  match(await ctl(`${create} --join-transport plaintext`), /node token unencrypted/);
  match(fresh.config ?? "", /apiUrl: https:/);
  match(await ctl("cluster set prod --join-transport tls --yes", 1), /unable to boot/);
  strictEqual(used.bootId, bootId);
  strictEqual(used.config, config);

  await server.stop("SIGTERM");
  await fresh.powerOff();
  await server.start();
  fresh.powerOn();
  await fresh.until(({ isReady }) => isReady, AbortSignal.timeout(DEADLINE_MS));
  await ctl("address status");

  // A machine that is installed with the other URL gets a new image before its disks are locked.
  await ctl("cluster set open --deletion-protection off --yes");
  await ctl("cluster delete open --yes");
  await until("machine list -o wide", new RegExp(`${used.uuid}.*maintenance`));
  await ctl(
    `cluster create second --control-planes ${used.uuid} --disk-encryption --join-transport plaintext ${VERSIONS}`,
  );
  await used.powerOff();
  used.powerOn();
  await used.until(({ isReady }) => isReady, AbortSignal.timeout(DEADLINE_MS));
});
