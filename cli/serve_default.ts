// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses the configuration of `batuta serve` without `--config`. @module */

import { CodedError } from "../lib/base/errors.ts";
import { sh } from "../lib/base/shell.ts";
import { isOnTerminal, readAnswer } from "./init/ask.ts";
import { listKnownServers } from "./init/known_servers.ts";
import { type Layout, layoutOf } from "./init/layout.ts";
import { ownArguments } from "./own_arguments.ts";
import { HOST } from "./platform.ts";
import { usageError } from "./usage.ts";

const NEW_DIRECTORY = "batuta-server";

const NO_SERVER = `No server is set up for this user. Run one of these commands:
  batuta init --dir ${NEW_DIRECTORY}  sets up a server
  batuta lab                       tries Batuta with emulated machines
  batuta serve --config FILE       uses a configuration that you have`;

/**
 * Returns the configuration that `init` wrote, or offers to run `init`. Returns `undefined` if the
 * user starts the new server later. The working directory is not searched, because a configuration
 * can name programs to run.
 */
export async function chooseConfig(runsServer: boolean): Promise<string | undefined> {
  const system = layoutOf();
  const found = [...[system.config].filter(HOST.exists), ...listKnownServers(HOST)];
  if (found.length > 1) {
    const commands = found.map((path) => sh`batuta serve --config ${path}`);
    throw usageError(["Several servers are set up. Choose one:", ...commands].join("\n  "));
  }
  const [path] = found;
  if (path === undefined) {
    if (runsServer && isOnTerminal()) return await offerInit(layoutOf(NEW_DIRECTORY));
    throw usageError(NO_SERVER);
  }
  if (runsServer && path === system.config) provideCredentials(system);
  console.error(`Using the configuration "${path}"`);
  return path;
}

/** The system's configuration takes the state key as a credential, which usually systemd passes. */
function provideCredentials({ config, data, directory }: Layout): void {
  if (HOST.variable("CREDENTIALS_DIRECTORY") !== undefined) return;
  // The service could not open the files that root would create in its directory.
  if (HOST.exists(data) && Deno.statSync(data).uid !== Deno.statSync(config).uid) {
    throw usageError(
      `The server of "${config}" runs as a service, whose user owns "${data}". Start it with "sudo systemctl start batuta"`,
    );
  }
  Deno.env.set("CREDENTIALS_DIRECTORY", directory);
}

function agrees(question: string): boolean {
  return /^(?:y|yes|)$/i.test(readAnswer(`${question} [Y/n]`) ?? "no");
}

async function offerInit({ config, directory }: Layout): Promise<string | undefined> {
  if (HOST.exists(config)) {
    throw usageError(
      `To start the server in "${directory}", run: ${sh`batuta serve --config ${config}`}`,
    );
  }
  if (!agrees(`No server is set up. Run "batuta init" to set one up in "${directory}"?`)) {
    throw usageError(NO_SERVER);
  }
  // In a child process, the code of `init` takes none of the server's memory.
  const args = [...ownArguments(), "init", "--dir", directory];
  const { success } = await new Deno.Command(Deno.execPath(), { args }).spawn().status;
  if (!success) {
    throw new CodedError(
      "failedPrecondition",
      'Cannot start the server: "batuta init" did not finish',
    );
  }
  return agrees("\nStart the server now?") ? config : undefined;
}
