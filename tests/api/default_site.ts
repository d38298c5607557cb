// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server from plain `batuta init`, with emulated machines, for Omni's clients. @module */

import { parseEnv } from "node:util";
import { hardwareOf } from "../../lab/hardware.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { type InitializedServer, startInitializedServer } from "../support/initialized_server.ts";
import { freeTcpPort } from "../support/ports.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { PACE } from "../support/talos_site.ts";
import { openTerminal, type Terminal } from "../support/terminal.ts";

/** A terminal with the key of an Admin's service account, which trusts the server's CA. */
export interface Workstation extends Terminal {
  readonly home: string;
}

/** The server joins machines over TLS, protects its clusters, and has the default timers. */
export interface DefaultSite extends Pick<InitializedServer, "run"> {
  openWorkstation(variables?: (home: string) => Record<string, string>): Promise<Workstation>;
  /** Boots a machine with Talos 1.13.9. */
  boot(kernelArgs: string): EmulatedMachine;
}

/** Whether a machine belongs to a cluster. A free one has only the documents with which it joins. */
export function isConfigured({ config = "" }: EmulatedMachine): boolean {
  return /^machine:/m.test(config);
}

/** Starts the server. Only its ports and the URLs of public services differ from the defaults. */
export async function startDefaultSite(cleanup: AsyncDisposableStack): Promise<DefaultSite> {
  const join = `127.0.0.1:${freeTcpPort()}`;
  const { host, run } = await startInitializedServer(cleanup, () =>
    Promise.resolve({
      machineApiAdvertisedUrl: join,
      "siderolink.bindAddress": join,
      "discovery.enabled": true,
      discoveryServices: [],
    }));
  const printed = await run(0, "ctl", "serviceaccount", "create", "ci", "--role", "Admin");
  const { OMNI_ENDPOINT = "", OMNI_SERVICE_ACCOUNT_KEY = "" } = parseEnv(printed);
  const world = createWorld(Date.now);
  let count = 0;
  return {
    run,
    async openWorkstation(variables) {
      const home = await makeHome(cleanup);
      const terminal = openTerminal(home, {
        OMNI_ENDPOINT,
        OMNI_SERVICE_ACCOUNT_KEY,
        SSL_CERT_FILE: `${host}/data/api/ca.pem`,
        ...variables?.(home),
      });
      return { ...terminal, home };
    },
    boot: (kernelArgs) =>
      cleanup.adopt(
        startMachine({
          kernelArgs,
          world,
          hardware: hardwareOf("default site", ++count),
          talosVersion: "v1.13.9",
          bindAddress: "127.0.0.1",
          pace: PACE,
        }),
        (machine) => machine.close(),
      ),
  };
}
