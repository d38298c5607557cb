// SPDX-License-Identifier: AGPL-3.0-or-later

/** Generates the talosconfig and omniconfig files for `talosctl` and `omnictl`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { writeYaml } from "../../../lib/lang/yaml/write.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import {
  CLIENT_LIFETIME_MS,
  issueTalosClientCertificate,
} from "../../../talos/config/secrets/certificates.ts";
import { type TalosContext, writeTalosconfig } from "../../../talos/config/secrets/talosconfig.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import { breakGlass, type BreakGlassOptions, directAddresses } from "./break_glass.ts";
import { instanceNameOf } from "./instance_name.ts";

export interface ClientConfigOptions extends BreakGlassOptions {
  /** Where clients reach the API. */
  readonly url: string;
  /** The CA of the API's certificate, if clients do not trust it by default. */
  readonly caPem: string | undefined;
}

/** Clocks of machines may run behind by this much. */
const LEEWAY_MS = 5 * 60_000;

const encoder = new TextEncoder();

/** The handlers of Talosconfig and Omniconfig. */
export function clientConfigHandlers(options: ClientConfigOptions): ManagementHandlers {
  const { authorizer, url } = options;
  const instance = instanceNameOf(url);
  return {
    omniconfig: (_, call) => {
      const { kind, identity } = authorizer.principalOf(call);
      const auth = kind === "anonymous" ? undefined : { siderov1: { identity } };
      const text = writeYaml({ contexts: { [instance]: { url, auth } }, context: instance });
      return { omniconfig: encoder.encode(text) };
    },
    talosconfig: async ({ raw, breakGlass: isDirect }, call) => {
      if (raw) {
        throw new CodedError(
          "permissionDenied",
          "Cannot return the server's own Talos credentials; request break-glass credentials instead of a raw talosconfig",
        );
      }
      const cluster = call.metadata.text("context") || undefined;
      const context = isDirect
        ? await directContext(options, call, cluster)
        : proxiedContext(options, call, cluster);
      const name = [instance, cluster, isDirect && "break-glass"].filter(Boolean).join("-");
      const text = writeTalosconfig({ context: name, contexts: new Map([[name, context]]) });
      return { talosconfig: encoder.encode(text) };
    },
  };
}

/**
 * Builds a context that uses the proxy. It has no secret, because each call is signed with the
 * user's key.
 */
function proxiedContext(
  { state, authorizer, url, caPem }: ClientConfigOptions,
  call: Caller,
  cluster: string | undefined,
): TalosContext {
  const principal = authorizer.principalOf(call);
  authorizer.require(principal, cluster === undefined ? "None" : "Reader", cluster);
  if (cluster !== undefined && peekResource(state, Cluster, cluster) === undefined) {
    throw new CodedError(
      "notFound",
      `Cannot make a talosconfig: cluster "${cluster}" does not exist`,
    );
  }
  if (!url.startsWith("https:")) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot make a talosconfig: talosctl requires TLS, and the API is at ${url}; ` +
        "set api.tls.enabled: true, or start the lab with --auth",
    );
  }
  return {
    endpoints: [url],
    ...(caPem === undefined ? {} : { ca: caPem }),
    ...(principal.kind === "anonymous" ? {} : { identity: principal.identity }),
    ...(cluster === undefined ? {} : { cluster }),
  };
}

async function directContext(
  options: ClientConfigOptions,
  call: Caller,
  cluster: string | undefined,
): Promise<TalosContext> {
  if (cluster === undefined) {
    throw new CodedError("invalidArgument", "Cannot issue break-glass credentials: name a cluster");
  }
  const { certs: { os } } = await breakGlass(options, call, cluster);
  const client = await issueTalosClientCertificate(os, {
    roles: ["os:operator"],
    nowMs: Date.now() - LEEWAY_MS,
    lifetimeMs: CLIENT_LIFETIME_MS,
  });
  const endpoints = directAddresses(options.state, cluster);
  return { endpoints, ca: os.crt, client };
}
