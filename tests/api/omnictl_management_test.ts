// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Tokens, media, the audit log and support bundles with the unmodified command line of the public client.

import { deepStrictEqual, doesNotMatch, match, ok, rejects, strictEqual } from "node:assert/strict";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { startSecured } from "../support/secured_server.ts";
import { buildGo } from "../support/go_program.ts";
import { hasProgram, startLab } from "../support/lab_server.ts";
import { unzip } from "../../server/services/support/testing.ts";

/** Runs an omnictl command line and returns its output. Throws with the output if it fails. */
type Omnictl = (line: string) => Promise<string>;

const decoder = new TextDecoder();

function clientOf(home: string, env: Readonly<Record<string, string>>): Omnictl {
  return async (line) => {
    const { success, stdout, stderr } = await new Deno.Command(`${home}/omnictl`, {
      args: line.split(" "),
      cwd: home,
      env: { OMNICONFIG: `${home}/config`, HOME: home, ...env },
      stdin: "null",
    }).output();
    if (success) return decoder.decode(stdout).trim();
    throw new Error(`omnictl ${line}: ${decoder.decode(stderr)}${decoder.decode(stdout)}`);
  };
}

async function managesTokens(omnictl: Omnictl): Promise<void> {
  const first = /jointoken=(\w+)/.exec(await omnictl("jointoken omni-endpoint"))?.[1];
  const id = await omnictl("jointoken create rack");
  match(await omnictl("jointoken list"), new RegExp(`${id} +rack +ACTIVE +never +0`));
  match(
    await omnictl("jointoken kernel-args --token-name rack --use-grpc-tunnel"),
    new RegExp(`grpc_tunnel=true&jointoken=${id} talos`),
  );
  await omnictl(`jointoken revoke ${id}`);
  await omnictl(`jointoken renew ${id} --ttl 1h`);
  match(await omnictl("jointoken list"), /rack +REVOKED +\d{4}-/);
  await rejects(omnictl(`jointoken machine-config --token-id ${id}`), /is revoked/);
  await omnictl(`jointoken unrevoke ${id}`);
  await omnictl(`jointoken make-default ${id}`);
  match(await omnictl("jointoken machine-config"), new RegExp(`SideroLinkConfig.*${id}`, "s"));
  await omnictl(`jointoken delete ${first}`);
  match(await omnictl("jointoken list"), /^ID.*\n.*rack +ACTIVE.*\*$/);

  const updates = await omnictl(
    "audit-log 2020-01-01 --event-type update --actor robot --order-by-dir desc",
  );
  deepStrictEqual(
    updates.split("\n").map((line) =>
      JSON.parse(line).event_data.join_token?.spec.revoked === true
    ),
    [false, false, true, true],
  );
  doesNotMatch(await omnictl("audit-log"), new RegExp(`${id}|${first}`));
}

async function makesMedia(omnictl: Omnictl, factory: string): Promise<void> {
  const schematicOf = async (line: string, file: string): Promise<string> => {
    const id = new RegExp(`${factory}/pxe/(\\w{64})/v?1.12.11/${file}$`).exec(await omnictl(line))
      ?.[1];
    return await (await fetch(`${factory}/schematics/${id}`)).text();
  };
  const version = "--talos-version 1.12.11";
  await omnictl(
    `media preset create edge ${version} --extensions iscsi --initial-labels rack=a --bootloader uefi`,
  );
  match(
    await schematicOf("media download edge --format pxe", "metal-amd64"),
    /jointoken=.*rack: a.*siderolabs\/iscsi-tools.*sd-boot/s,
  );
  await omnictl(`media preset create cloud ${version} --platform aws`);
  await omnictl(`media preset create board ${version} --overlay rpi_5 --arch arm64`);
  match(
    await schematicOf(`download rpi_generic --pxe ${version}`, "metal-arm64"),
    /sbc-raspberrypi/,
  );
  match(
    await schematicOf(`download iso --pxe --secureboot ${version}`, "metal-amd64-secureboot"),
    /jointoken=/,
  );
}

async function getsABundle(home: string): Promise<void> {
  await using lab = await startLab(["--talos", "1.13.9"]);
  await lab.waitFor('cluster "lab" is running', 240_000);
  const omnictl = clientOf(home, { OMNI_ENDPOINT: lab.endpoint });
  await omnictl("support --cluster lab");
  const files = Object.entries(await unzip(await Deno.readFile(`${home}/support.zip`)));
  const named = (end: string) =>
    files.filter(([name]) => name.endsWith(end)).map(([, bytes]) => decoder.decode(bytes));
  for (const end of ["/kernel.log", "/dmesg.log", "/services.json", "/service-etcd.log"]) {
    ok(named(end).length === 1, `${end} in ${files.map(([name]) => name)}: ${named("errors.txt")}`);
  }
  strictEqual(named("/config.yaml").length, named("/dmesg.log").length + 1);
  for (const line of named(".jsonl").join("").trim().split("\n")) JSON.parse(line);
  const token = /jointoken=(\w+)/.exec(await omnictl("jointoken kernel-args"))?.[1];
  doesNotMatch(named("").join(), new RegExp(`${token}`));
  match(await omnictl("jointoken list"), /initial +ACTIVE +never +3 /);
  await installsAFreeMachine(omnictl);
}

async function installsAFreeMachine(omnictl: Omnictl): Promise<void> {
  const id = hardwareOf(DEFAULT_SEED, 2).uuid;
  await omnictl(`machine install ${id} --disk /dev/vda`);
  await omnictl(`machine upgrade ${id} --version 1.12.11`);
  match(await omnictl(`get maintenancetaskstatuses ${id} -o yaml`), /image: \S+:v1\.12\.11/);
}

Deno.test({
  name: "the public client manages tokens, media, the audit log and bundles",
  ignore: !hasProgram("go", "version"),
  async fn(test) {
    await using cleanup = new AsyncDisposableStack();
    const home = cleanup.adopt(
      await Deno.makeTempDir(),
      (path) => Deno.remove(path, { recursive: true }),
    );
    await buildGo("omnictl", `${home}/omnictl`);
    await using factory = await startImageFactory();
    await using server = await startSecured({
      imageFactory: { baseUrl: factory.url, pxeBaseUrl: factory.url },
      talosVersions: [{ version: "1.12.11", kubernetes: ["1.34.1"] }],
    });
    const { serviceKey } = await server.as("robot", "Admin");
    const omnictl = clientOf(home, {
      OMNI_ENDPOINT: server.endpoint,
      OMNI_SERVICE_ACCOUNT_KEY: serviceKey,
    });
    await test.step("jointoken and audit-log", () => managesTokens(omnictl));
    await test.step("media and download", () => makesMedia(omnictl, factory.url));
    await test.step("support and machine", () => getsABundle(home));
  },
});
