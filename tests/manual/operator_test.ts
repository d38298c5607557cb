// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Follows the pages that need an installed server, with its configuration and restarts. @module */

import { ok } from "node:assert/strict";
import { parse } from "yaml";
import { stableHostname } from "../../lab/hardware.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { createWorld } from "../../lab/world.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { type InitializedServer, startInitializedServer } from "../support/initialized_server.ts";
import { openShell, type Shell } from "../support/manual_shell.ts";
import { freeTcpPort } from "../support/ports.ts";
import { RECENT_TALOS_VERSION, within } from "../support/server_process.ts";
import { followExample, type HostNames, translate } from "./follow_page.ts";

interface Site {
  readonly server: InitializedServer;
  readonly shell: Shell;
  readonly machines: readonly EmulatedMachine[];
}

const MACHINES = 5;

async function startSite(cleanup: AsyncDisposableStack): Promise<Site> {
  const server = await startInitializedServer(cleanup, () =>
    Promise.resolve({
      "kms.enabled": true,
      talosVersions: [{ version: RECENT_TALOS_VERSION, kubernetes: ["1.34.1"] }],
    }));
  const world = createWorld();
  const machines = Array.from({ length: MACHINES }, () =>
    cleanup.adopt(
      startMachine({
        kernelArgs: server.kernelArgs,
        bindAddress: "127.0.0.1",
        talosVersion: `v${RECENT_TALOS_VERSION}`,
        pace: paceAt(50),
        world,
      }),
      (machine) => machine.close(),
    ));
  const shell = await openShell("", cleanup, server.env);
  const create = "cluster create prod --control-planes 3 --workers 2 --dry-run".split(" ");
  await within(DEADLINE_MS, "the machines are free", async () => (await shell.ctl(create)).isOk);
  return { server, shell, machines };
}

function pathsOf({ server, shell }: Site): HostNames {
  const { toLab, toManual } = translate({
    "/etc/batuta": server.host,
    "/backup/2026-12-24": `${shell.home}/backup`,
  });
  return {
    // There is no systemd, so the test stops the server itself.
    toLab: (script) => toLab(script.replace(/^sudo systemctl .*\n/gm, "")),
    toManual: (output) => toManual(output.replaceAll(`${server.host}/data`, "/var/lib/batuta")),
  };
}

async function restartWith({ server }: Site, ...settings: string[]): Promise<void> {
  await server.run(0, "configure", "--config", server.config, ...settings);
  await server.stop("SIGTERM");
  await server.start();
}

async function changeSiteSettings(site: Site): Promise<void> {
  await restartWith(site, 'site.timeServers=["ntp.example.org"]');
  const page = "docs/install/air-gapped.md";
  await followExample(site.shell, page, "site status", { isRepeated: true });
}

async function changeAddress(site: Site): Promise<void> {
  const former = parse(await Deno.readTextFile(site.server.config)).machineApiAdvertisedUrl;
  const address = `127.0.0.1:${freeTcpPort()}`;
  await restartWith(
    site,
    `machineApiAdvertisedUrl=grpc://${address}`,
    `siderolink.bindAddress=${address}`,
    `formerMachineApiUrls=["${former}"]`,
  );
  await followExample(site.shell, "docs/install/tls.md", "address status", {
    names: translate({ "grpc://old.example.org:8090": former }),
    ending: "failure",
    isRepeated: true,
  });
}

async function revokeAndReadmit({ shell, machines }: Site): Promise<void> {
  const worker = machines.find(({ config }) => config?.includes("type: worker"));
  ok(worker);
  const names = translate({ "worker-1": stableHostname(worker.hardware.uuid) });
  for (const part of ["machine revoke", "machine readmit"]) {
    await followExample(shell, "docs/machines/boot-media.md", part, { names });
  }
}

async function backUpAndRestore(site: Site): Promise<void> {
  const [page, names] = ["docs/operate/server-backup.md", pathsOf(site)];
  await followExample(site.shell, page, "backup create --server", { names });
  await followExample(site.shell, page, "state backup", { names });
  await site.server.stop("SIGTERM");
  await followExample(site.shell, page, "CREDENTIALS_DIRECTORY", { names });
}

/** `init` only writes files, so no CA is called. */
function initializeWithAcme({ shell }: Site): Promise<void> {
  const directory = `${shell.home}/acme`;
  return followExample(shell, "docs/install/tls.md", "--acme", {
    names: {
      toLab: (script) => script.replace("--acme", `--acme --dir ${directory}`),
      toManual: (output) => output.replaceAll(directory, "/etc/batuta"),
    },
  });
}

Deno.test("the pages for a server's operator show its real output", async (t) => {
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  await t.step(
    "an encrypted cluster",
    () => followExample(site.shell, "docs/clusters/encryption.md", "--disk-encryption"),
  );
  await t.step("a public certificate", () => initializeWithAcme(site));
  await t.step(
    "a member",
    () => followExample(site.shell, "docs/access/users-and-sso.md", "user create bob"),
  );
  await t.step("site settings", () => changeSiteSettings(site));
  await t.step("a new address", () => changeAddress(site));
  await t.step("a revoked machine", () => revokeAndReadmit(site));
  await t.step("a backup and its restore", () => backUpAndRestore(site));
});
