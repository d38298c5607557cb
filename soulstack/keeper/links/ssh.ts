// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs tasks on a host that has no permanent agent. Opens one connection with the system's `ssh`
 * for a whole run and starts `soul apply` on the host.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { Ciphers } from "../../ssh/ciphers.ts";
import { type AgentConnection, startRemoteAgent } from "../../ssh/connection.ts";
import { sshArguments } from "../../ssh/destination.ts";
import { AgentExecutable, OWN_SYSTEM } from "../../ssh/executable.ts";
import type { Backends } from "../backends.ts";
import type { SshIdentity } from "../config/fleet_sections.ts";
import type { SshTarget } from "../store/runs.ts";
import { problem } from "../problem.ts";
import type { AgentSession } from "../ledger/sender.ts";
import { loginFlags } from "./ssh_credentials.ts";

export class Ssh {
  readonly #backends: Backends;
  readonly #limit: ReturnType<typeof limitConcurrency>;
  readonly #ciphers = new Ciphers((args) => this.#backends.programs.start("ssh", args));
  /** Holds the compressed executable (about 45 MB), so it lasts only while connections open. */
  #executable: AgentExecutable | undefined;
  #opening = 0;

  constructor(backends: Backends) {
    this.#backends = backends;
    this.#limit = limitConcurrency(backends.config.push.max_hosts);
  }

  getIdentity({ ssh_provider }: SshTarget): SshIdentity {
    const name = ssh_provider || "default";
    const identity = this.#backends.config.push.identities.get(name);
    if (identity !== undefined) return identity;
    throw problem(
      "validation-failed",
      `There is no SSH identity "${name}": add it to push.identities in keeper.yml`,
    );
  }

  /**
   * Starts an agent over SSH. `push.max_hosts` limits concurrent connects, not open connections.
   */
  async visit(sid: string, target: SshTarget, signal: AbortSignal): Promise<AgentSession> {
    this.#opening++;
    try {
      const { messages, send, close } = await this.#limit(async () => {
        signal.throwIfAborted();
        const folder = await Deno.makeTempDir({ prefix: "keeper-ssh-" });
        return await this.#open(sid, target, folder, signal).finally(() =>
          Deno.remove(folder, { recursive: true })
        );
      });
      return {
        process: crypto.randomUUID(),
        messages,
        send: (message) => void (message.payload?.case === "receipt" || send(message)),
        close: () => void close(),
      };
    } catch (cause) {
      throw new CodedError("unavailable", `Cannot reach "${sid}" by SSH`, { cause });
    } finally {
      if (--this.#opening === 0) this.#executable = undefined;
    }
  }

  async #open(
    sid: string,
    target: SshTarget,
    folder: string,
    signal: AbortSignal,
  ): Promise<AgentConnection> {
    const { programs, config: { push, timings } } = this.#backends;
    const { soul_path: soulPath = "/usr/local/bin/soul" } = target;
    const identity = this.getIdentity(target);
    const destination = {
      host: target.ssh_host || sid,
      port: target.ssh_port ?? (identity.ssh_config ? undefined : 22),
      user: target.ssh_user ?? (identity.ssh_config ? undefined : "root"),
      jump: target.ssh_jump || undefined,
    };
    const flags = await loginFlags(this.#backends, identity, destination, folder);
    const executable = this.#executable ??= findExecutable(push.executable, push.keep);
    const cacheId = push.cache && !push.keep ? await executable?.id() : undefined;
    if (executable?.isUploaded) {
      flags.push(...await this.#ciphers.flagsFor(sshArguments(destination, flags), signal));
    }
    signal.throwIfAborted();
    return await startRemoteAgent(programs.start("ssh", sshArguments(destination, flags)), {
      soulPath,
      cacheId,
      signal,
      installs: push.keep,
      sudo: target.sudo ? { user: target.sudo_user || "root" } : undefined,
      timeoutMs: timings.lost,
      program: "ssh",
      hostKey: "Pin the host key in push.known_hosts_file, or add its CA to push.host_ca_refs",
      sudoPassword: "Allow the SSH user to run sudo without a password (NOPASSWD)",
      executableFor(system) {
        if (executable && (executable.system ?? system) === system) return executable;
        throw new CodedError(
          "failedPrecondition",
          `This Keeper has no agent executable to send to ${system}: install version ${VERSION} as "${soulPath}" there, or set push.executable`,
        );
      },
    });
  }
}

function findExecutable(
  configured: string | undefined,
  isWhole: boolean,
): AgentExecutable | undefined {
  if (configured !== undefined) return new AgentExecutable(configured, { isWhole });
  // `Deno.build.standalone` is false for a packed bundle, so the module's URL is checked too.
  const isOneFile = Deno.build.standalone || !import.meta.url.endsWith("/ssh.ts");
  return isOneFile
    ? new AgentExecutable(Deno.execPath(), { system: OWN_SYSTEM, isWhole })
    : undefined;
}
