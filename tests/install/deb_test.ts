// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier release
// @lock host-network shared

import { fail, match, ok, rejects, strictEqual } from "node:assert/strict";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { packageDeb } from "../../scripts/package_deb.ts";
import { useFreePorts } from "../support/initialized_config.ts";
import { HAS_PEBBLE, startPebble } from "../support/pebble.ts";
import { endChild } from "../support/child_process.ts";
import { openTerminal } from "../support/terminal.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";
import { commandOf, createFirstCluster } from "./first_cluster.ts";
import { visitKeeperLab } from "./keeper_lab.ts";
import { hasProgram, runProgram } from "../support/run_program.ts";
import { fetchInterface } from "./web_interface.ts";

const DEBIAN = { env: { DEBIAN_FRONTEND: "noninteractive" } };

function exists(path: string): boolean {
  try {
    Deno.statSync(path);
    return true;
  } catch {
    return false;
  }
}

/** Also skips the test if Batuta is already installed, to leave that installation alone. */
const ignore = Deno.uid() !== 0 || !hasProgram("apt-get") || !hasProgram("setpriv") ||
  exists("/etc/batuta") || exists("/var/lib/batuta") || exists("/usr/bin/batuta") ||
  ["/etc/keeper", "/etc/soul", "/var/lib/keeper", "/var/lib/soul-stack"].some(exists);

/** The installed configuration, but with ports of its own on loopback and without downloads. */
async function quietConfig(folder: string): Promise<string> {
  const installed = await Deno.readTextFile("/etc/batuta/batuta.yaml");
  const file = `${folder}/batuta.yaml`;
  const quiet = installed.replace(/(machineApiAdvertisedUrl: )\S+/, "$1127.0.0.1:8090")
    .replace(/(advertisedEndpoint: )\S+/, "$1127.0.0.1:50180\n  enabled: false");
  await Deno.writeTextFile(
    file,
    `${quiet}
api: {bindAddress: "127.0.0.1:0"}
siderolink: {bindAddress: "127.0.0.1:0", allowLocalAdvertised: true}
compression: {download: false}
kubernetesReleases: {discover: false}
`,
  );
  return file;
}

/** A directory that the server's user can read. */
const HOME = "/var/lib/batuta";

/** Starts the server as its unit does, and waits until it serves. */
async function serveOnce(): Promise<void> {
  await Deno.copyFile("/etc/batuta/state-key", `${HOME}/state-key`);
  await Deno.chmod(`${HOME}/state-key`, 0o444);
  const unit = await Deno.readTextFile("/usr/lib/systemd/system/batuta.service");
  const [program = "", ...args] = /^ExecStart=(.*)$/m.exec(unit)?.[1]?.split(" ") ?? [];
  const config = await quietConfig(HOME);
  const started = args.map((arg) => arg === "/etc/batuta/batuta.yaml" ? config : arg);
  const child = new Deno.Command("setpriv", {
    args: ["--reuid=batuta", "--regid=batuta", "--clear-groups", program, ...started],
    clearEnv: true,
    env: {
      PATH: "/usr/bin:/bin",
      CREDENTIALS_DIRECTORY: HOME,
      DENO_DIR: "/var/lib/batuta/cache",
    },
    cwd: "/",
    stdin: "null",
    stdout: "null",
    stderr: "piped",
  }).spawn();
  let log = "";
  try {
    for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
      log += text;
      const address = /^(?=.*"msg":"server started").*"address":"(.*?)"/m.exec(log)?.[1];
      if (address !== undefined) return await fetchInterface(`http://${address}`);
    }
  } finally {
    await endChild(child);
  }
  fail(log);
}

/** Runs `init` over the installed configuration, starts the server with ACME, and uses it. */
async function followTutorial(folder: string): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const pebble = await startPebble(cleanup, `${folder}/pebble`);
  const key = await Deno.readTextFile("/etc/batuta/state-key");
  const factory = cleanup.use(await startImageFactory());
  const [, ...words] = commandOf("batuta init", { "batuta.example.org": "localhost" }).split(" ");
  const init = [...words, "--acme", `--image-factory=${factory.url}`];
  // The package's configuration is replaced without --force only until the server has run.
  await rejects(runProgram("/usr/bin/batuta", init), /already exists/);
  await Deno.rename(`${HOME}/state.sqlite`, `${HOME}/aside`);
  match(await runProgram("/usr/bin/batuta", init), /Kept the state key/);
  await Deno.rename(`${HOME}/aside`, `${HOME}/state.sqlite`);
  strictEqual(await Deno.readTextFile("/etc/batuta/state-key"), key);
  strictEqual(Deno.statSync(`${HOME}/backups`).uid, Deno.statSync(HOME).uid);
  const [config, directoryCa] = ["/etc/batuta/batuta.yaml", "/etc/batuta/acme-ca.pem"];
  await Deno.copyFile(`${folder}/pebble/ca.pem`, directoryCa);
  await Deno.chmod(directoryCa, 0o644);
  const acme = { ...pebble.settings, directoryCa };
  const [joinPort, udpPort] = [freeTcpPort(), freeUdpPort()];
  useFreePorts(config, {
    acme,
    "api.directory": `${HOME}/tls`,
    machineApiAdvertisedUrl: `https://localhost:${joinPort}`,
    "siderolink.bindAddress": `127.0.0.1:${joinPort}`,
    wireguard: { port: udpPort, advertisedEndpoint: `127.0.0.1:${udpPort}` },
  });
  // Without systemd, "systemctl enable --now" becomes the unit's command, run as the unit's user.
  const unit = await Deno.readTextFile("/usr/lib/systemd/system/batuta.service");
  const server = cleanup.use(
    openTerminal(folder).start([
      "setpriv --reuid=batuta --regid=batuta --clear-groups env -iC/",
      `CREDENTIALS_DIRECTORY=${HOME} DENO_DIR=${HOME}/cache`,
      /^ExecStart=(.*)$/m.exec(unit)?.[1],
    ].join(" ")),
  );
  match(await server.sees(/"msg":"acme .*\n/), /certificate issued/);
  await createFirstCluster(server, Deno.makeTempDirSync({ dir: folder }), pebble.rootPath);
  match(await runProgram("/usr/bin/batutactl", ["--help"]), /^Usage: batuta ctl/);
}

/** Runs the unit's command as its user: only the key that the operator must set may be missing. */
async function tryUnit(folder: string, name: "keeper" | "soul", missing: string): Promise<void> {
  try {
    await runProgram("dpkg", ["--install", await packageDeb(folder, name)]);
    const unit = await Deno.readTextFile(`/usr/lib/systemd/system/${name}.service`);
    const [, command = "", user] = /^ExecStart=(.*)\nUser=(.*)$/m.exec(unit) ?? [];
    const args = [
      `--reuid=${user}`,
      `--regid=${user}`,
      "--clear-groups",
      "env",
      "-i",
      `DENO_DIR=${folder}/cache`,
      ...command.split(" "),
    ];
    await rejects(
      runProgram("setpriv", args, { cwd: "/" }),
      new RegExp(`1 violation:\\s+${missing}`),
    );
  } finally {
    await runProgram("dpkg", ["--purge", `batuta-${name}`]);
  }
  ok(!exists(`/etc/${name}`) && !exists(`/var/lib/${name}`));
}

Deno.test({
  name: "the Debian package installs a server that serves, and whose purge keeps backups and keys",
  ignore,
  fn: async (t) => {
    const folder = await Deno.makeTempDir();
    try {
      const file = await packageDeb(folder);
      const [apt = "", ...install] = commandOf("apt install", { "./batuta_*.deb": file }).split(
        " ",
      );
      await runProgram(apt, [...install, "-y", "-qq"], DEBIAN);
      const check = ["serve", "--config", "/etc/batuta/batuta.yaml", "--check-config"];
      await runProgram("/usr/bin/batuta", check);
      await serveOnce();
      await t.step({
        name: "from init and ACME to a cluster (needs Pebble and kubectl)",
        ignore: !HAS_PEBBLE || !hasProgram("kubectl"),
        fn: () => followTutorial(folder),
      });
      await t.step("batuta-keeper", () => tryUnit(folder, "keeper", "vault.addr"));
      await t.step("batuta-soul", () => tryUnit(folder, "soul", "keeper.endpoints"));
      await t.step({
        name: "keeper lab (needs PostgreSQL, Redis and git)",
        ignore: listMissingPrograms().length > 0,
        fn: () => visitKeeperLab("/usr/bin", Deno.makeTempDirSync({ dir: folder })),
      });
      strictEqual((Deno.statSync("/etc/batuta/state-key").mode ?? 0) & 0o777, 0o600);
      await runProgram("apt-get", ["remove", "-y", "-qq", "batuta"], DEBIAN);
      ok(exists("/var/lib/batuta/state.sqlite") && exists("/etc/batuta/state-key"));
      await runProgram("apt-get", ["purge", "-y", "-qq", "batuta"], DEBIAN);
      ok(
        ["/usr/bin/batuta", "/etc/batuta/batuta.yaml", `${HOME}/state.sqlite`].every((path) =>
          !exists(path)
        ),
      );
      ok(exists(`${HOME}/backups`) && exists("/etc/batuta/state-key"));
    } finally {
      // Clean up after a failed test.
      if (exists("/usr/bin/batuta")) await runProgram("dpkg", ["--purge", "batuta"]);
      await runProgram("rm", ["-rf", HOME, "/etc/batuta"]);
      await runProgram("deluser", ["--quiet", "--system", "batuta"]).catch(() => {});
      await Deno.remove(folder, { recursive: true });
    }
  },
});
