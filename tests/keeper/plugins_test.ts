// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { freeTcpPort } from "../support/ports.ts";
import { ROOT } from "../../scripts/tree.ts";
import { openFolder, statusesOf, task } from "../../soulstack/soul/testing.ts";
import {
  ended,
  enrol,
  serviceFiles,
  soulDocument,
  startAgent,
  succeeds,
  until,
  untilOnline,
} from "./agents.ts";
import { type Stack, stackTest } from "./harness.ts";
import { byRest } from "./operator.ts";
import { BATUTA_IN_SHELL, batutaCommand } from "../support/program.ts";

/** Plug-ins get an almost empty environment, so their scripts carry the runtime's settings. */
const RUNTIME = Object.entries(Deno.env.toObject()).filter(([name]) =>
  /^(?:DENO_|XDG_CACHE|HOME$)/.test(name)
)
  .map(([name, value]) => `export ${name}='${value}'\n`).join("");

function writeScript(path: string, command: string): { path: string; sha256: string } {
  const text = `#!/bin/sh\n${RUNTIME}${command}\n`;
  Deno.writeTextFileSync(path, text, { mode: 0o755 });
  return { path, sha256: createHash("sha256").update(text).digest("hex") };
}

function writePlugin(folder: string, kind: string): { path: string; sha256: string } {
  const program = `${ROOT}/tests/keeper/plugin_program.ts`;
  return writeScript(
    `${folder}/${kind}`,
    `exec ${Deno.execPath()} run -Aq --config=${ROOT}/deno.json ${program} ${kind} ${folder}`,
  );
}

Deno.test("an agent runs a plug-in module only with the pinned digest, and reports its faults", async () => {
  using host = openFolder();
  const [pinned, params] = [writePlugin(host.at(""), "soul_module"), {
    path: host.at("note"),
    text: "hello",
  }];
  const run = (
    state: string,
    plugin = pinned,
    isDry = false,
    given: Record<string, string> = params,
  ) => host.apply([{ ...task("", given, { plugin }), module: `acme.note.${state}` }], isDry);
  const errorOf = async (...args: Parameters<typeof run>) =>
    (await run(...args))[0]?.error?.message ?? "";

  assert.match(await errorOf("present", { ...pinned, sha256: "0".repeat(64) }), /but 0+ is pinned/);
  assert.equal(statusesOf(await run("present", pinned, true)), "changed");
  assert.ok(!existsSync(params.path));
  const [applied] = await run("present");
  assert.deepEqual([applied?.changes, applied?.registerData?.size], [["write the note"], 5]);
  assert.equal(statusesOf(await run("present")), "ok");
  assert.equal(statusesOf(await run("unplanned", pinned, true)), "unknown");
  assert.match(await errorOf("present", pinned, false, {}), /refuses its parameters: no path/);
  assert.equal(await errorOf("failed"), "the disk is full");
  assert.match(await errorOf("crashed"), /exit code 3.*panic: out of disks/s);
  assert.match(
    await errorOf("present", writeScript(host.at("quiet"), "exit 4")),
    /before its handshake \(exit code 4/,
  );
  const handshake = `echo '{"soul_stack":"plugin-v1","protocol_version":2}'; exec sleep 600`;
  assert.match(
    await errorOf("present", writeScript(host.at("newer"), handshake)),
    /protocol_version 2, not 1/,
  );
  if (Deno.uid() === 0) {
    Deno.chownSync(pinned.path, 65534, null);
    assert.match(await errorOf("present"), /belongs to the user 65534/);
  }
  Deno.chmodSync(pinned.path, 0o777);
  assert.match(await errorOf("present"), /writable only by its owner/);
});

function onKeeper(module: string, params: object, more: object = {}): object {
  return { name: module, on: "keeper", module, params, ...more };
}

/** The programs that the cloud-init script of a machine calls. */
function writeMachinePrograms(folder: string): void {
  Deno.mkdirSync(`${folder}/bin`);
  writeScript(`${folder}/bin/hostname`, 'echo "$VM"');
  writeScript(`${folder}/bin/systemctl`, 'echo "$@" > started');
  writeScript(
    `${folder}/bin/soul`,
    `echo "{ paths: { seed: $PWD/seed }, keeper: { tls: { ca: $PWD/ca.pem } } }" > soul.yml
    exec ${BATUTA_IN_SHELL} soul "$@" --config soul.yml`,
  );
}

async function startCloud(stack: Stack) {
  const { folder } = stack;
  writeMachinePrograms(folder);
  const [bootstrap_port, event_stream_port] = [freeTcpPort(), freeTcpPort()];
  const keeper = await stack.startKeeper("a", {
    listen: {
      grpc: {
        bootstrap: { addr: `127.0.0.1:${bootstrap_port}` },
        event_stream: { addr: `127.0.0.1:${event_stream_port}` },
      },
    },
    cloud: {
      drivers: [{ type: "local", ...writePlugin(folder, "cloud_driver") }],
      keepers: [{ host: "127.0.0.1" }],
      bootstrap_port,
      event_stream_port,
    },
  });
  const ask = byRest(keeper.url, stack.token);
  for (const [name, key] of [["sky", "open sesame"], ["locked", "open barley"]]) {
    await ask("provider.create", {
      name,
      type: "local",
      region: "north",
      fqdn_suffix: "example.org",
      credentials: { key },
    });
    await ask("profile.create", { name, provider: name, params: { size: "small" } });
  }
  const machines = {
    provider: "${ input.provider }",
    profile: "${ input.provider }",
    name: "web",
    self_onboard: true,
  };
  const hosts = "${ register.machines.hosts.map(host, host.sid) }";
  const note = { path: `${folder}/note`, text: "${ soulprint.self.sid }" };
  await stack.register(
    "app",
    serviceFiles({
      create: {
        create: true,
        input: { provider: { type: "string", default: "sky" } },
        tasks: [
          onKeeper("core.cloud.created", machines, { register: "machines" }),
          onKeeper("core.soul.registered", {
            sid: hosts,
            await_online: true,
            await_timeout: "2m",
            refresh_soulprint: true,
          }),
          { name: "Write", module: "acme.note.present", params: note },
        ],
      },
      shrink: {
        create: true,
        tasks: [onKeeper("core.cloud.destroyed", { provider: "sky", vm_ids: ["web-0"] })],
      },
    }, { plugins: [{ name: "acme.note", ...writePlugin(folder, "soul_module") }] }),
  );
  return ask;
}

stackTest("a cloud driver", async (stack, t) => {
  const [ask, { folder, sql }] = [await startCloud(stack), stack];
  const create = async (name: string, more: object = {}) =>
    (await ask("incarnation.create", { name, service: "app", create_scenario: "create", ...more }))
      .apply_id;
  const run = async (scenario: string) =>
    (await ask("incarnation.run", { name: "site", scenario })).apply_id;

  await t.step("that fails leaves no host, and its error hides the credentials", async () => {
    const { error } = await ended(stack, await create("denied", { input: { provider: "locked" } }));
    assert.match(error, /the key \*\*\* is wrong/);
    assert.equal((await sql`select from souls`).count, 0);
  });
  await t.step("never gets a secret of the Keeper as its credentials", async () => {
    const credentials_ref = "vault:secret/keeper/seal-key";
    await ask("provider.create", { name: "nosy", type: "local", region: "north", credentials_ref });
    const { error } = await ended(stack, await create("nosy", { input: { provider: "nosy" } }));
    assert.match(error, /reserved for the Keeper/);
  });
  await t.step(
    "creates a machine once, whose agent enrolls and runs a plug-in module",
    async () => {
      const started = await create("site");
      await until("the machine has booted", () => existsSync(`${folder}/web-0/started`));
      const stop = startAgent(stack, Deno.readTextFileSync(`${folder}/web-0/soul.yml`));
      await succeeds(stack, started);
      assert.equal(Deno.readTextFileSync(`${folder}/note`), "web-0.example.org");
      await succeeds(stack, run("create"));
      assert.equal(
        (await sql`select from audit_log where event = 'cloud.created' and payload->>'provider' = 'sky'`)
          .count,
        1,
      );
      await stop();
    },
  );
  await t.step("does not let another incarnation take or destroy that machine", async () => {
    assert.match(
      (await ended(stack, await create("twin"))).error,
      /"site" has machines named "web"/,
    );
    const { error } = await ended(stack, await create("thief", { create_scenario: "shrink" }));
    assert.match(error, /did not create these machines/);
  });
  await t.step("destroys the machine with its host, and can repeat that", async () => {
    await succeeds(stack, run("shrink"));
    assert.ok(!existsSync(`${folder}/web-0`));
    assert.equal((await sql`select sid from souls union select name from cloud_batches`).count, 0);
    await succeeds(stack, run("shrink"));
  });
});

stackTest("a plug-in from Git reaches a host in the build for its architecture", async (stack) => {
  const { folder } = stack;
  // Several parts are needed for it.
  const program = `${Deno.readTextFileSync(writePlugin(folder, "soul_module").path)}\n${
    "#".repeat(5 << 19)
  }`;
  const sha256 = createHash("sha256").update(program).digest("hex");
  const git = await stack.commit("note", { "dist/soul-mod-note-linux-amd64": program }, "v1");
  await stack.commit("note", { "dist/soul-mod-note-linux-amd64": "#!/bin/false" }, "v2");
  const task = { module: "acme.note.present", params: { path: `${folder}/note`, text: "hello" } };
  const filesOf = (ref: string, digests: object) =>
    serviceFiles({ go: { tasks: [task] } }, {
      plugins: [{ name: "acme.note", git, ref, sha256: digests }],
    });
  const { fleet, url } = await stack.startKeeper("a");
  const admin = byRest(url, stack.token);
  await enrol(stack, fleet, "a.test");
  const document = JSON.parse(soulDocument(stack, "a.test", [fleet.ports]));
  document.paths.modules = `${folder}/cache`;
  startAgent(stack, JSON.stringify(document));
  await untilOnline(fleet, "a.test");
  await stack.register("app", filesOf("v1", { arm64: sha256 }));
  await admin("incarnation.create", { name: "app", service: "app", hosts: [{ sid: "a.test" }] });
  const run = async (dry_run = false) =>
    (await admin("incarnation.run", { name: "app", scenario: "go", dry_run })).apply_id;
  await assert.rejects(run(), /no sha256 for the host's architecture, amd64/);
  const digests = { amd64: sha256, arm64: "a".repeat(64) };
  await stack.commit("app", filesOf("v2", digests));
  assert.match((await ended(stack, await run(true))).error, /at "v2" has the SHA-256 digest/);
  assert.deepEqual(readdirSync(`${folder}/cache`), []);
  await stack.commit("app", filesOf("v1", digests));
  await succeeds(stack, run());
  assert.equal(Deno.readTextFileSync(`${folder}/note`), "hello");

  for (const name of ["note", `cache/${sha256}`]) {
    Deno.writeTextFileSync(`${folder}/${name}`, "damaged");
  }
  const local = await batutaCommand({
    args: ["soulctl", "apply", `${folder}/git/app`, "go"],
    env: { SOUL_PLUGIN_CACHE: `${folder}/cache` },
  }).output();
  assert.equal(local.code, 0, new TextDecoder().decode(local.stdout));
  assert.equal(Deno.readTextFileSync(`${folder}/note`), "hello");
});
