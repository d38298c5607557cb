// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entry point: selects the subcommand or worker thread, and loads only its code. @module */

// A packed program starts its workers from this same module, told apart by their names.
const WORKERS: Readonly<Record<string, () => Promise<unknown>>> = {
  server: () => import("./cli/serve_worker.ts"),
  tunnel: () => import("./server/proxy/tunnel_worker.ts"),
  sqlite: () => import("./cosi/store/sqlite/worker.ts"),
  programs: () => import("./soulstack/keeper/programs/worker.ts"),
  lab: () => import("./lab/fleet/worker.ts"),
};

const worker = "WorkerGlobalScope" in globalThis ? WORKERS[globalThis.name] : undefined;
if (worker !== undefined) await worker();
else if (import.meta.main) await (await import("./cli/program.ts")).run(Deno.args);
