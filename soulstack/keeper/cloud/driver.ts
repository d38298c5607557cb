// SPDX-License-Identifier: AGPL-3.0-or-later

/** Calls the cloud driver of a provider, with the provider's credentials from Vault. @module */

import type { JsonObject } from "@bufbuild/protobuf";
import { formatError } from "../../../lib/base/errors.ts";
import { maskValues } from "../../../lib/lang/secret_references.ts";
import { CloudDriver, type VirtualMachine } from "../../../proto/gen/soul/plugin_pb.ts";
import { type Client, createClient } from "../../../lib/rpc/client.ts";
import { failure } from "../../soul/host/failure.ts";
import { callPlugin } from "../../soul/host/plugin.ts";
import type { Backends } from "../backends.ts";
import { isReservedSecret } from "../run_secrets.ts";
import { pathOfReference } from "../vault/policy.ts";

/** The input of `Create`, without the credentials. */
export interface MachineRequest {
  readonly profile: JsonObject;
  readonly name: string;
  readonly count: number;
  readonly userdata: string;
}

/** A provider with its driver. A call that failed can still have done a part of its work. */
export interface Driver {
  readonly fqdnSuffix: string | null;
  validate(profile: JsonObject): Promise<void>;
  /** `secrets` are masked in the error. Throws if it is unknown which machines exist. */
  create(
    request: MachineRequest,
    secrets: readonly string[],
  ): Promise<{ readonly machines: readonly VirtualMachine[]; readonly error?: string }>;
  destroy(
    ids: readonly string[],
  ): Promise<{ readonly ids: readonly string[]; readonly error?: string }>;
}

/** Shorter values, such as a port or "true", would mask unrelated text. */
const MIN_SECRET_LENGTH = 6;

function stringsIn(value: unknown): string[] {
  if (typeof value === "string") return value.length < MIN_SECRET_LENGTH ? [] : [value];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(stringsIn) : [];
}

async function readCredentials(
  { vault, config }: Backends,
  reference: string | null,
): Promise<JsonObject> {
  if (reference === null) return {};
  const path = pathOfReference(reference);
  if (
    isReservedSecret(config, path) && !path.startsWith(`${config.vault.kv_mount}/keeper/providers/`)
  ) {
    throw failure(
      "forbidden",
      `A provider may not use "${path}": this secret is reserved for the Keeper`,
    );
  }
  const fields = await vault.read(path);
  if (fields !== undefined) return fields as JsonObject;
  throw failure("no_credentials", `Vault has no credentials at "${reference}"`);
}

/** Throws if the provider is not registered, or if no driver is configured for its type. */
export async function openDriver(
  backends: Backends,
  name: string,
  signal: AbortSignal,
): Promise<Driver> {
  const { sql, config, programs } = backends;
  const [provider] = await sql`select * from providers where name = ${name}`;
  const found = config.cloud.drivers.find(({ type }) => type === provider?.type);
  if (provider === undefined || found === undefined) {
    const advice = provider === undefined
      ? 'register the provider with "soulctl provider create"'
      : `add the type "${provider.type}" to cloud.drivers in keeper.yml`;
    throw failure("no_driver", `There is no driver for provider "${name}": ${advice}`);
  }
  const stored = await readCredentials(backends, provider.credentials_ref);
  const [credentials, secrets] = [{ ...stored, region: provider.region }, stringsIn(stored)];
  const mask = (text: string): string => maskValues(text, secrets, "***");
  const call = <T>(work: (client: Client<typeof CloudDriver>) => Promise<T>) =>
    callPlugin({
      kind: "cloud_driver",
      path: found.path,
      sha256: found.sha256.toLowerCase(),
      signal,
      start: (env) => programs.start(found.path as `/${string}`, [], env),
    }, (channel) => work(createClient(CloudDriver, channel))).catch((error) => {
      throw failure("driver_failed", mask(formatError(error)));
    });
  const errorOf = (messages: readonly string[]) =>
    messages.length > 0 && { error: mask(messages.join("; ") || "no reason given") };
  return {
    fqdnSuffix: provider.fqdn_suffix,
    async validate(profile) {
      const { ok, errors } = await call((client) => client.validate({ profile }, { signal }));
      if (!ok) {
        const reasons = mask(errors.join("; "));
        throw failure("invalid_params", `The driver refuses the profile: ${reasons}`);
      }
    },
    create(request, tokens) {
      secrets.push(...tokens);
      return call(async (client) => {
        const [machines, errors] = [new Map<string, VirtualMachine>(), [] as string[]];
        for await (const event of client.create({ ...request, credentials }, { signal })) {
          for (const machine of event.vms) machines.set(machine.vmId, machine);
          if (event.failed) errors.push(event.message);
        }
        return { machines: [...machines.values()], ...errorOf(errors) };
      });
    },
    destroy: (vmIds) =>
      call(async (client) => {
        const [ids, errors] = [new Set<string>(), [] as string[]];
        for await (const event of client.destroy({ vmIds: [...vmIds], credentials }, { signal })) {
          if (event.failed) errors.push(event.message);
          else ids.add(event.vmId);
        }
        return {
          ids: errors.length === 0 ? vmIds : vmIds.filter((id) => ids.has(id)),
          ...errorOf(errors),
        };
      }),
  };
}
