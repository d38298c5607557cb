// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs Debian's `docker-registry` on loopback, as an origin and as a reference. @module */

import { endChild } from "./child_process.ts";
import { freeTcpPort } from "./ports.ts";
import { within } from "./server_process.ts";

/** Starts a registry that stores its content below `directory`. */
export async function startDockerRegistry(
  directory: string,
): Promise<AsyncDisposable & { readonly host: string; readonly pid: number }> {
  const host = `127.0.0.1:${freeTcpPort()}`;
  const config = `${directory}/docker-registry.yaml`;
  await Deno.writeTextFile(
    config,
    JSON.stringify({
      version: "0.1",
      log: { level: "error", accesslog: { disabled: true } },
      storage: { filesystem: { rootdirectory: `${directory}/docker-registry` } },
      http: { addr: host, secret: "test" },
    }),
  );
  const args = ["serve", config];
  const child = new Deno.Command("docker-registry", { args, stdout: "null", stderr: "null" })
    .spawn();
  const end = async (): Promise<void> => void await endChild(child);
  const answers = () =>
    fetch(`http://${host}/v2/`).then((response) => response.text()).then(() => true, () => false);
  await within(60_000, "docker-registry answers", answers).catch(async (error) => {
    await end();
    throw error;
  });
  return { host, pid: child.pid, [Symbol.asyncDispose]: end };
}
