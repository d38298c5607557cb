// SPDX-License-Identifier: AGPL-3.0-or-later

/** The entry point: selects the subcommand or worker thread, and loads only its code. @module */

// In an executable, a worker without a bundle of its own runs this module, and is known by its name.
const WORKERS: Readonly<Record<string, () => Promise<unknown>>> = {
  lab: () => import("./lab/fleet/worker.ts"),
};

const worker = "WorkerGlobalScope" in globalThis ? WORKERS[self.name] : undefined;
if (worker !== undefined) await worker();
else if (import.meta.main) await (await import("./cli/program.ts")).run(Deno.args);
