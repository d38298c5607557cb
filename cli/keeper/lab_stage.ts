// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the Keeper and agent processes of `keeper lab`. Each process runs this executable with the
 * same arguments that an operator would use.
 *
 * @module
 */

import { join } from "node:path";
import { startChild } from "../../lib/base/child.ts";
import { reservePort } from "../../lib/base/port.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Services } from "../../lab/services/services.ts";
import type { ValueMap } from "../../lib/lang/template/values.ts";
import { mergeDeeply } from "../../soulstack/destiny/value.ts";
import { ownArguments } from "../own_arguments.ts";
import { ownEnvironment } from "../soul/agent_process.ts";

/** The Keepers' lease duration. It is short, so that the demo shows a failover quickly. */
const LEASE = "4s";

export class LabKeeper {
  readonly config: string;
  readonly #document: object;

  static async create(kid: string, folder: string, services: Services): Promise<LabKeeper> {
    const ports = { bootstrap_port: await reservePort(), event_stream_port: await reservePort() };
    return new LabKeeper(kid, ports, `http://127.0.0.1:${await reservePort()}`, folder, services);
  }

  private constructor(
    readonly kid: string,
    readonly ports: Readonly<Record<"bootstrap_port" | "event_stream_port", number>>,
    readonly url: string,
    folder: string,
    services: Services,
  ) {
    const at = (port: number) => ({ addr: `127.0.0.1:${port}` });
    const grpc = {
      bootstrap: at(this.ports.bootstrap_port),
      event_stream: at(this.ports.event_stream_port),
    };
    this.#document = mergeDeeply(services.document(kid) as ValueMap, {
      listen: { grpc, openapi: { addr: new URL(this.url).host } },
      timings: { lease: LEASE, look: "500ms" },
      reaper: { lock_ttl: LEASE },
    });
    this.config = join(folder, `${kid}.yml`);
    this.configure({ hasUi: false });
  }

  /** Writes the configuration. From source, a Keeper with a web interface builds it at startup. */
  configure({ hasUi }: { hasUi: boolean }): void {
    const document = { ...this.#document, ui: { enabled: hasUi } };
    Deno.writeTextFileSync(this.config, JSON.stringify(document, null, 2));
  }
}

export class LabProcesses {
  constructor(
    readonly folder: string,
    readonly services: Services,
    readonly stack: AsyncDisposableStack,
    readonly first: LabKeeper,
    readonly second: LabKeeper,
  ) {}

  /** Runs a subcommand, waits for it to exit and returns its output. */
  async run(args: readonly string[], env: Record<string, string> = {}): Promise<string> {
    const { runProgram } = await import("../../lab/services/daemon.ts");
    return await runProgram(Deno.execPath(), [...ownArguments(), ...args], {
      clearEnv: true,
      env: { ...environment(), ...env },
    });
  }

  /** Starts a process, waits for a log line that matches `ready`, and returns a kill function. */
  async #start(name: string, args: readonly string[], ready: RegExp): Promise<() => Promise<void>> {
    const started = Promise.withResolvers<undefined>();
    const child = startChild(Deno.execPath(), [...ownArguments(), ...args], {
      env: environment(),
      endsBy: args[0] === "keeper" ? "KILL" : "TERM",
      onLine: (line) => {
        if (!this.stack.disposed) {
          Deno.writeTextFileSync(join(this.folder, `${name}.log`), `${line}\n`, { append: true });
        }
        if (ready.test(line)) started.resolve(undefined);
      },
    });
    this.stack.defer(child.close);
    const last = await Promise.race([started.promise, child.ended]);
    if (last !== undefined) throw new CodedError("unavailable", `Cannot start ${name}: ${last}`);
    return child.close;
  }

  startKeeper({ kid, config }: LabKeeper): Promise<() => Promise<void>> {
    // The Keeper logs its ID and address once its API listens.
    return this.#start(
      kid,
      ["keeper", "run", "--config", config],
      /"level":"info".*"id":.*"address":/,
    );
  }

  async startAgent(sid: string, token: string): Promise<void> {
    const config = join(this.folder, `${sid}.yml`);
    const endpoints = [this.first, this.second].map(({ ports }, priority) => ({
      host: "127.0.0.1",
      ...ports,
      priority,
    }));
    const keeper = {
      endpoints,
      tls: { ca: this.services.caFile },
      retry: { backoff: { max: "1s" } },
    };
    await Deno.writeTextFile(
      config,
      JSON.stringify({ sid, paths: { seed: join(this.folder, "seeds", sid) }, keeper }, null, 2),
    );
    await this.run(["soul", "init", "--config", config], { SOUL_BOOTSTRAP_TOKEN: token });
    await this.#start(sid, ["soul", "run", "--config", config], /"level":"info"/);
  }
}

function environment(): Record<string, string> {
  return { ...ownEnvironment(), NO_PROXY: "127.0.0.1" };
}
