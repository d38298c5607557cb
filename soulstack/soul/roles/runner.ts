// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps one `runner.py` for the roles of a run, so that Ansible starts only once. @module */

import { join } from "node:path";
import { childEnvironment } from "../../../lib/base/child_environment.ts";
import type { ArchivedFile } from "../../destiny/modules/ansible_archive.ts";
import { readLines } from "../../destiny/modules/wire.ts";
import type { Host, RunMemory } from "../host/host.ts";
import { CapturedOutput } from "../host/output.ts";
import { findProgram, networkEnvironment, startProgram } from "../host/programs.ts";
import BYTECODE_CACHE from "./bytecode_cache.py" with { type: "text" };
import type { RunnerSettings } from "./events.ts";
import MODULE_SERVER from "./module_server.py" with { type: "text" };
import { storePackage } from "./packages.ts";
import RUNNER from "./runner.py" with { type: "text" };
import AGENT from "./soul_agent.py" with { type: "text" };
import DIFFERENCES from "./soul_differences.py" with { type: "text" };
import MODULES from "./soul_modules.py" with { type: "text" };
import PLAY from "./soul_play.py" with { type: "text" };
import READS from "./soul_reads.py" with { type: "text" };
import STARTUP from "./soul_startup.py" with { type: "text" };
import TASKS from "./soul_tasks.py" with { type: "text" };

const SCRIPTS = {
  "bytecode_cache.py": BYTECODE_CACHE,
  "module_server.py": MODULE_SERVER,
  "runner.py": RUNNER,
  "soul_agent.py": AGENT,
  "soul_differences.py": DIFFERENCES,
  "soul_modules.py": MODULES,
  "soul_play.py": PLAY,
  "soul_reads.py": READS,
  "soul_startup.py": STARTUP,
  "soul_tasks.py": TASKS,
};

/** An agent is not told that a run has ended. */
const IDLE_MS = 30_000;

/** All variables but those of this program, of its credentials, and Ansible's settings. */
const SESSION_VARIABLES = /^(?!(?:_?ANSIBLE|BATUTA|DENO|SOPS|SOULCTL|VAULT)_)/;

/** The folders in the agent's cache that Ansible runs from. */
export interface Installation {
  readonly cache: string;
  readonly core: string;
  readonly collections: readonly string[];
}

/** Ansible's modules see the environment of the login. That of a permanent agent is no login's. */
function sessionEnvironment({ isDaemon }: Host): Record<string, string> {
  if (isDaemon) return { ...networkEnvironment(), ...childEnvironment(/^LANG$/) };
  const { TMPDIR, ...others } = childEnvironment(SESSION_VARIABLES);
  // The temporary folder of an uploaded agent is removed with it.
  const isOwn = TMPDIR === undefined || TMPDIR === Deno.env.get("DENO_DIR");
  return isOwn ? others : { ...others, TMPDIR };
}

function listScripts(): ArchivedFile[] {
  return Object.entries(SCRIPTS).map(([path, text]) => ({
    path,
    bytes: new TextEncoder().encode(text),
    isExecutable: false,
  }));
}

export class RoleRunner {
  /** The folder for the repository's files. Ansible's settings name it, so all roles share it. */
  readonly project: string;
  readonly lines: AsyncIterator<string>;
  readonly #key: string;
  readonly #child: Deno.ChildProcess;
  readonly #input: WritableStreamDefaultWriter<Uint8Array>;
  #idle: { memory: RunMemory; timer: ReturnType<typeof setTimeout> } | undefined;
  #hasExited = false;

  private constructor(key: string, python: string, installation: Installation, host: Host) {
    const { cache, core, collections } = installation;
    const { LC_ALL, ...env } = sessionEnvironment(host);
    this.#key = key;
    this.project = join(cache, `run-${crypto.randomUUID()}`);
    const settings: RunnerSettings = {
      core,
      collections,
      project: this.project,
      hasSudo: findProgram("sudo") !== undefined,
      locale: LC_ALL === undefined ? {} : { LC_ALL },
    };
    const script = join(storePackage(cache, listScripts(), host), "runner.py");
    this.#child = startProgram([python, "-E", script, JSON.stringify(settings)], {
      env: { ...env, LC_ALL: "C.UTF-8" },
      stdin: "piped",
    });
    this.#input = this.#child.stdin.getWriter();
    this.lines = readLines(this.#child.stdout)[Symbol.asyncIterator]();
    void this.#child.status.then(() => this.#hasExited = true);
  }

  /** Returns the run's idle process if it has the same installation, and otherwise a new one. */
  static async take(python: string, installation: Installation, host: Host): Promise<RoleRunner> {
    const key = JSON.stringify([findProgram(python), findProgram("sudo"), installation]);
    const idle = host.memory.idle.values().find((each) => each instanceof RoleRunner);
    if (idle && idle.#key === key && !idle.#hasExited) {
      idle.#wake();
      return idle;
    }
    await idle?.stop();
    return new RoleRunner(key, python, installation, host);
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** If Python has exited, its error output says more than the broken pipe. */
  send(line: string): Promise<void> {
    return this.#input.write(new TextEncoder().encode(`${line}\n`)).catch(() => {});
  }

  /** The end of its input stops a play before its next task, and then the process. */
  closeInput(): Promise<void> {
    return this.#input.close().catch(() => {});
  }

  /** Keeps the process for the run's next role. If the agent is killed, its input ends. */
  keep({ memory }: Host): void {
    memory.idle.add(this);
    this.#child.unref();
    this.#idle = { memory, timer: setTimeout(() => void this.stop(), IDLE_MS).unref() };
  }

  #wake(): void {
    this.#idle?.memory.idle.delete(this);
    clearTimeout(this.#idle?.timer);
    this.#child.ref();
  }

  /** Waits for the end of the process, and returns the end of its error output. */
  async stop(): Promise<string> {
    const output = new CapturedOutput(0);
    this.#wake();
    await this.closeInput();
    while (!(await this.lines.next()).done);
    for await (const chunk of this.#child.stderr) output.add(chunk);
    await this.#child.status;
    return output.tail;
  }
}
