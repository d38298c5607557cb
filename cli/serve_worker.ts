// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The thread that runs the server, with only the permissions that its configuration needs.
 * `cli/serve_thread.ts` starts it, and passes on signals and the files of the web interface.
 *
 * @module
 */

import {
  replaceProcessEnvironment,
  resetEventIntervalForWorkers,
} from "../lib/base/environment.ts";
import { createLogger } from "../lib/base/log.ts";
import { prestartWorker, WORKER_READY } from "../lib/base/worker.ts";
import { parseConfig } from "../server/config/parse_config.ts";
import type { UiSource } from "../server/ui/files.ts";
import { sanitizeConsole } from "./output_write.ts";
import { revokePermission, unrestrictedPermissions } from "./permissions.ts";
import type { FromServer, ServerStart, ToServer } from "./serve_thread.ts";
import { describeLogin, describeUi } from "./welcome.ts";

const scope = globalThis as unknown as {
  onmessage: ((event: MessageEvent<ToServer>) => void) | null;
  postMessage(message: FromServer | typeof WORKER_READY): void;
};

const stop = new AbortController();
const stopping = Promise.withResolvers<void>();
const requests = new Map<number, PromiseWithResolvers<Uint8Array | undefined>>();
let lastRequest = 0;
let reloadCertificates: (() => void) | undefined;

const readUiFile: UiSource = (name) => {
  const request = Promise.withResolvers<Uint8Array | undefined>();
  requests.set(++lastRequest, request);
  scope.postMessage({ kind: "uiFile", id: lastRequest, name });
  return request.promise;
};

async function serve(
  { document, configPath, variables, isRestored }: ServerStart,
): Promise<number> {
  replaceProcessEnvironment(variables);
  sanitizeConsole();
  resetEventIntervalForWorkers();
  const config = parseConfig(document);
  // A standby thus also has its tunnel's thread before it takes over.
  if (config.wireguard.enabled) {
    prestartWorker("tunnel", new URL("../server/proxy/tunnel_worker.ts", import.meta.url));
  }
  if (config.state.kind === "sqlite") {
    prestartWorker("sqlite", new URL("../lib/cosi/store/sqlite/worker.ts", import.meta.url));
  }
  const log = createLogger({ level: config.log.level });
  const { startServer } = await import("../server/serve.ts");
  try {
    const server = await startServer(config, {
      log,
      signal: stop.signal,
      mayDownload: true,
      ui: config.ui.enabled ? readUiFile : undefined,
      isRestored,
      configPath,
    });
    reloadCertificates = server.reloadCertificates;
    // Sockets and libraries that are open stay usable.
    revokePermission("ffi");
    log.info("permissions limited", {
      reason: `unrestricted: ${unrestrictedPermissions().join(", ") || "none"}`,
    });
    // Without authentication and a terminal, print only the log, because programs parse the output.
    const isForPeople = config.auth.enabled || Deno.stdout.isTerminal();
    try {
      if (config.ui.enabled && isForPeople) console.log(describeUi(server));
      if (config.auth.enabled) console.log(describeLogin(server));
    } catch (error) {
      // Standard output may be a file on a full disk.
      log.warn("cannot print to standard output", { error });
    }
    await Promise.race([stopping.promise, server.failed]);
    log.info("server stopping");
    scope.postMessage({ kind: "stopping" });
    await server.close();
    log.info("server stopped");
    return 0;
  } catch (error) {
    if (stop.signal.aborted) return 0;
    log.error("server failed", { error });
    return 1;
  }
}

scope.onmessage = async ({ data }) => {
  switch (data.kind) {
    case "start":
      return scope.postMessage({ kind: "exit", code: await serve(data) });
    case "stop":
      // The abort also ends a startup that is still in progress.
      stop.abort();
      return stopping.resolve();
    case "reload":
      return reloadCertificates?.();
    case "uiFile": {
      const request = requests.get(data.id);
      requests.delete(data.id);
      return "error" in data ? request?.reject(data.error) : request?.resolve(data.bytes);
    }
  }
};
scope.postMessage(WORKER_READY);
