// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and writes secrets in Vault and has Vault sign certificates. No secret is cached.
 *
 * @module
 */

import { Counter, Histogram, type Registry } from "prom-client";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { parseReference, REFERENCE_FORM, VAULT_PREFIX } from "../../destiny/secrets.ts";
import type { Json } from "../../destiny/value.ts";
import type { KeeperConfig } from "../config/config.ts";
import { type Answer, type Fields, VaultSession } from "./session.ts";

/** A certificate and its CA chain, as PEM. */
export interface Signed {
  readonly certificate: string;
  readonly chain: string;
  readonly serial: string;
}

/** Vault answers only "permission denied", also for a mount that does not exist. */
function explainDenial(cause: unknown, message: string): unknown {
  return codeOf(cause) === "permissionDenied"
    ? new CodedError("permissionDenied", message, { cause })
    : cause;
}

/** Every method throws `unavailable` while Vault is unreachable or sealed. */
export class Vault {
  readonly #session: VaultSession;
  /** Whether each mount is KV version 2, by mount path with a trailing slash. */
  readonly #mounts = new Map<string, boolean>();
  readonly #durations: Histogram;
  readonly #errors: Counter;

  constructor(session: VaultSession, metrics: Registry | undefined) {
    const registers = metrics ? [metrics] : [];
    this.#session = session;
    this.#durations = new Histogram({
      name: "keeper_vault_read_duration_seconds",
      help: "Duration of Vault reads.",
      labelNames: ["mount"],
      registers,
    });
    this.#errors = new Counter({
      name: "keeper_vault_read_errors_total",
      help: "Failed Vault reads.",
      labelNames: ["kind"],
      registers,
    });
  }

  /** Calls any Vault endpoint below `/v1/`. */
  call(method: string, path: string, body?: Json): Promise<Answer | undefined> {
    return this.#session.call(method, path, body);
  }

  async #locate(path: string, part: "data" | "metadata") {
    if (parseReference(path)?.path !== path) {
      throw new CodedError("invalidArgument", REFERENCE_FORM);
    }
    let mount = this.#mounts.keys().find((each) => path.startsWith(each));
    if (mount === undefined) {
      const found = (await this.call("GET", `sys/internal/ui/mounts/${path}`).catch((error) => {
        throw explainDenial(error, `"${path}" is in no mount that the Keeper's Vault policy names`);
      }))?.data;
      // Other engines could reveal the Keeper's own token, or have side effects on a read.
      if (found?.type !== "kv" && found?.type !== "generic") {
        throw new CodedError("invalidArgument", `"${path}" is not in a key-value mount of Vault`);
      }
      mount = String(found.path);
      this.#mounts.set(mount, (found.options as Fields | null)?.version === "2");
    }
    const hasVersions = this.#mounts.get(mount);
    return {
      mount,
      hasVersions,
      url: hasVersions ? `${mount}${part}/${path.slice(mount.length)}` : path,
    };
  }

  /** Returns the fields of the secret at `mount/path`. */
  async read(path: string): Promise<Fields | undefined> {
    const done = this.#durations.startTimer();
    try {
      const { mount, url, hasVersions } = await this.#locate(path, "data");
      const data = (await this.call("GET", url).catch((error) => {
        const version = hasVersions
          ? ""
          : ` ("${mount}" is a key-value mount of version 1, whose policy paths have no "data/")`;
        throw explainDenial(
          error,
          `The Keeper's Vault policy must allow reading "${url}"${version}`,
        );
      }))?.data;
      done({ mount: mount.slice(0, -1) });
      return (hasVersions ? data?.data as Fields | null : data) ?? undefined;
    } catch (error) {
      this.#errors.inc({ kind: codeOf(error) ?? "unknown" });
      throw error;
    }
  }

  /** The path of a secret as a Vault policy names it. */
  async policyPathOf(path: string): Promise<string> {
    return (await this.#locate(path, "data")).url;
  }

  async write(path: string, fields: Fields): Promise<void> {
    const { url, hasVersions } = await this.#locate(path, "data");
    await this.call("POST", url, hasVersions ? { data: fields } : fields);
  }

  /** Removes a secret with all its versions. */
  async remove(path: string): Promise<void> {
    await this.call("DELETE", (await this.#locate(path, "metadata")).url);
  }

  /** Returns the string that a `vault:mount/path#field` reference points to. */
  async resolve(reference: string, defaultField: string): Promise<string> {
    const [path = "", field = defaultField] = reference.slice(VAULT_PREFIX.length).split("#");
    const value = (await this.read(path))?.[field];
    if (typeof value === "string" && value !== "") return value;
    throw new CodedError(
      "notFound",
      `Vault has no "${field}" at "${path}": store it with "vault kv put ${path} ${field}=…"`,
    );
  }

  /** Signs a certificate request with the agents' CA. */
  async sign(csr: string, commonName: string, ttlMs: number): Promise<Signed> {
    const { pki_mount, pki_role } = this.#session.config;
    const ttl = `${Math.ceil(ttlMs / 1000)}s`;
    const answer = await this.call("POST", `${pki_mount}/sign/${pki_role}`, {
      csr,
      common_name: commonName,
      // The CSR already has this name as a SAN, and older Vault versions would list it twice.
      exclude_cn_from_sans: true,
      ttl,
    });
    const { certificate, ca_chain, issuing_ca, serial_number } = answer?.data ?? {};
    if (typeof certificate !== "string") {
      throw new CodedError(
        "unavailable",
        `Vault gave no certificate for the agent's signing request: is "${pki_mount}" a PKI mount?`,
      );
    }
    const chain = Array.isArray(ca_chain) && ca_chain.length > 0 ? ca_chain : [issuing_ca];
    return {
      certificate: `${certificate}\n`,
      chain: `${chain.join("\n")}\n`,
      serial: String(serial_number),
    };
  }

  close(): void {
    this.#session.close();
  }
}

/** Connects to Vault and logs in. */
export async function openVault(
  config: KeeperConfig["vault"],
  log: Logger,
  metrics?: Registry,
): Promise<Vault> {
  let session: VaultSession | undefined;
  try {
    session = new VaultSession(config, log);
    await session.logIn();
    return new Vault(session, metrics);
  } catch (cause) {
    session?.close();
    throw new CodedError("unavailable", "Cannot use Vault", { cause });
  }
}
