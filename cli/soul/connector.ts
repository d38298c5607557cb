// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts agents on hosts with the user's own `ssh`, so that `~/.ssh/config`, `known_hosts` and the
 * SSH agent apply.
 *
 * @module
 */

import { fileURLToPath } from "node:url";
import { childEnvironment } from "../../lib/base/child_environment.ts";
import { CodedError, detailOf, formatError } from "../../lib/base/errors.ts";
import { VERSION } from "../../lib/base/version.ts";
import { limitConcurrency } from "../../lib/base/concurrency_limit.ts";
import type { HostSettings } from "../../soulstack/hosts/host_settings.ts";
import { Ciphers } from "../../soulstack/ssh/ciphers.ts";
import {
  type AgentConnection,
  type AgentProcess,
  startRemoteAgent,
} from "../../soulstack/ssh/connection.ts";
import { pathOption, sshArguments } from "../../soulstack/ssh/destination.ts";
import { AgentExecutable, OWN_SYSTEM } from "../../soulstack/ssh/executable.ts";
import { REMOTE_COMMAND } from "../../soulstack/ssh/remote_command.ts";
import { Agent, type Reconnect } from "./agent.ts";
import { ownArguments } from "../own_arguments.ts";
import { startAgent } from "./agent_process.ts";
import { processOf } from "./child_process.ts";
import type { HostOptions } from "./host_options.ts";

/** The exit code of `ssh` for its own errors. */
const SSH_ERROR = 255;
/** The time for a login and an upload. */
const START_TIMEOUT_MS = 600_000;
/** More would exceed the default `MaxStartups` of a jump host. */
const MAX_CONNECTING = 10;

/** Why a host has no agent. `unreachable` means that SSH could not connect or log in. */
export interface Absence {
  readonly status: "unreachable" | "failed";
  readonly error: string;
}

function spawn(program: string, args: string[]): AgentProcess {
  try {
    // In its own session, Ctrl-C does not end `ssh` before it has delivered the cancellation.
    const streams = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const options = { args, clearEnv: true, env: childEnvironment(), detached: true, ...streams };
    return processOf(new Deno.Command(program, options).spawn());
  } catch (cause) {
    const advice = cause instanceof Deno.errors.NotFound ? " (install the OpenSSH client)" : "";
    throw new CodedError("failedPrecondition", `Cannot start "${program}"${advice}`, { cause });
  }
}

/** Packs the agent from the sources that this program runs from. */
async function packAgent(file: string): Promise<void> {
  const root = fileURLToPath(new URL("../../", import.meta.url));
  const script = [`--config=${root}deno.json`, `${root}scripts/pack_agent.ts`];
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "--allow-all", ...script, file],
    env: { NO_COLOR: "1" },
  }).output();
  if (success) return;
  const [reason] = new TextDecoder().decode(stderr).split("\n    at ");
  throw new CodedError("failedPrecondition", `Cannot build the agent: ${reason}`);
}

export class Connector {
  readonly #options: HostOptions;
  readonly #signal: AbortSignal;
  readonly #limit: ReturnType<typeof limitConcurrency>;
  readonly #cleanup: AsyncDisposableStack;
  readonly #ciphers = new Ciphers((args) => spawn("ssh", args));
  #executable: Promise<AgentExecutable | string> | undefined;

  /** `cleanup` removes the executable, if the connector has to build one. */
  constructor(options: HostOptions, signal: AbortSignal, cleanup: AsyncDisposableStack) {
    [this.#options, this.#signal, this.#cleanup] = [options, signal, cleanup];
    this.#limit = limitConcurrency(options.maxConnecting ?? MAX_CONNECTING);
  }

  /** The caller closes the agent. */
  async connect(host: HostSettings): Promise<Agent | Absence> {
    try {
      if (host.isLocal && !host.sudo) {
        return await this.#limit(() => Agent.openLocal(startAgent()));
      }
      const open: Reconnect = (signal) => this.#limit(() => this.#open(host, signal));
      return await Agent.open(await open(this.#signal), host.isLocal ? undefined : open);
    } catch (error) {
      if (this.#signal.aborted) return { status: "failed", error: "the run was interrupted" };
      const status = detailOf(error, "exitCode") === SSH_ERROR ? "unreachable" : "failed";
      return { status, error: formatError(error) };
    }
  }

  async #open(host: HostSettings, signal: AbortSignal): Promise<AgentConnection> {
    const { sshConfig, acceptNewHostKeys, agentCache } = this.#options;
    const { soulPath = "/usr/local/bin/soul", sudoUser: user = "root", keyFile } = host;
    // A host with an installed agent needs no executable, so this error is reported later.
    const executable = await (this.#executable ??= this.#findExecutable().catch(formatError));
    const cacheId = agentCache && typeof executable !== "string"
      ? await executable.id()
      : undefined;
    const flags = [
      ...sshConfig === undefined ? [] : ["-F", sshConfig],
      ...keyFile === undefined ? [] : [`-oIdentityFile=${pathOption(keyFile)}`],
      ...acceptNewHostKeys ? ["-oStrictHostKeyChecking=accept-new"] : [],
    ];
    if (!host.isLocal && typeof executable !== "string" && executable.isUploaded) {
      flags.push(...await this.#ciphers.flagsFor(sshArguments(host, flags), signal));
    }
    signal.throwIfAborted();
    const program = host.isLocal ? "sh" : "ssh";
    const args = host.isLocal ? ["-c", REMOTE_COMMAND] : sshArguments(host, flags);
    return await startRemoteAgent(spawn(program, args), {
      program,
      soulPath,
      cacheId,
      sudo: host.sudo ? { user, password: host.sudoPassword } : undefined,
      timeoutMs: START_TIMEOUT_MS,
      signal,
      hostKey:
        "Log in once with ssh to check the key, or trust new hosts with --accept-new-host-keys",
      sudoPassword: "Pass it with --sudo-password-file",
      executableFor(system) {
        if (typeof executable !== "string" && (executable.system ?? system) === system) {
          return executable;
        }
        const reason = typeof executable === "string"
          ? executable
          : `it is for ${executable.system}`;
        throw new CodedError(
          "failedPrecondition",
          `Cannot upload the agent to ${system} (${reason}): install version ${VERSION} as "${soulPath}" there, or pass --agent-executable`,
        );
      },
    });
  }

  async #findExecutable(): Promise<AgentExecutable> {
    const { agentExecutable } = this.#options;
    if (agentExecutable !== undefined) return new AgentExecutable(agentExecutable);
    if (ownArguments().length === 0) {
      return new AgentExecutable(Deno.execPath(), { system: OWN_SYSTEM });
    }
    const folder = await Deno.makeTempDir({ prefix: "soulctl-" });
    this.#cleanup.defer(() => Deno.remove(folder, { recursive: true }));
    await packAgent(`${folder}/agent`);
    return new AgentExecutable(`${folder}/agent`, { system: OWN_SYSTEM });
  }
}
