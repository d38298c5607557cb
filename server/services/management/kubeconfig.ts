// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates kubeconfig files: for the Kubernetes proxy, or with break-glass credentials.
 *
 * From 1.11, Omni's client refuses a file for the proxy that has a CA. Such a client verifies the API
 * with the system's trust store, as `kubectl` and its plugin do without a CA in the file. So it gets a
 * file without one, unless the proxy has another private CA than the API.
 *
 * @module
 */

import { durationMs } from "@bufbuild/protobuf/wkt";
import { type IssuerOptions, OUT_OF_BAND } from "../../../access/issuer/oidc.ts";
import type { TokenRequest, Tokens } from "../../../access/issuer/tokens.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { formatHostPort } from "../../../lib/lang/host_port.ts";
import type { KubeconfigRequest } from "../../../proto/gen/omni/management_pb.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { issueKubernetesAdminCertificate } from "../../../talos/config/secrets/certificates.ts";
import {
  type KubeconfigInput,
  type KubeUser,
  writeKubeconfig,
} from "../../../talos/config/secrets/kubeconfig.ts";
import { pemToBase64 } from "../../../talos/config/secrets/pem.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import { omniClientOf } from "../../api/older_omnictl.ts";
import { requireGroups } from "../../proxy/kubernetes/admission.ts";
import { breakGlass, type BreakGlassOptions, directAddresses } from "./break_glass.ts";
import { instanceNameOf } from "./instance_name.ts";

/** The URL of a port, and the CA that clients need for it. */
export interface Destination {
  readonly url: string;
  readonly caPem: string | undefined;
}

export interface KubeconfigOptions
  extends BreakGlassOptions, Pick<IssuerOptions, "issue" | "issuerUrl"> {
  readonly tokens: Pick<Tokens, "uuidOf">;
  readonly api: Destination;
  readonly openProxy: () => Promise<Destination>;
}

/**
 * The grant types of `kubectl oidc-login`, plus Batuta's `token`, which embeds a token in the file.
 */
const GRANT_TYPES = ["auto", "authcode", "authcode-keyboard", "token"];

const MAX_TTL_HOURS = 87_600;
const MAX_GROUPS = 100;

/** Matches names that pass through an HTTP header unchanged. */
const NAME = /^(?! )[^\p{C}]{1,253}(?<! )$/u;

/**
 * Creates the Kubeconfig handler. Entry names are stable, because clients merge kubeconfigs by
 * name.
 */
export function kubeconfigHandlers(options: KubeconfigOptions): ManagementHandlers {
  return {
    kubeconfig: async (request, call) => {
      const cluster = call.metadata.text("context") ?? "";
      checkRequest(request, cluster);
      const name = `${instanceNameOf(options.api.url)}-${cluster}`;
      const input = request.breakGlass
        ? await direct(options, call, cluster, `${name}-break-glass`)
        : await proxied(options, call, cluster, name, request);
      return { kubeconfig: new TextEncoder().encode(writeKubeconfig(input)) };
    },
  };
}

function lifetimeOf({ serviceAccountTtl }: KubeconfigRequest): number {
  return serviceAccountTtl === undefined ? 0 : durationMs(serviceAccountTtl);
}

function checkRequest(request: KubeconfigRequest, cluster: string): void {
  const { grantType, serviceAccountUser: user, serviceAccountGroups: groups } = request;
  const faults: string[] = [];
  const check = (holds: boolean, rule: string, value: string | number): void => {
    if (!holds) faults.push(`${rule}: got ${JSON.stringify(value).slice(0, 80)}`);
  };
  check(cluster !== "", "a cluster must be named", cluster);
  check(
    GRANT_TYPES.includes(grantType || "auto"),
    `the grant type must be one of ${GRANT_TYPES.join(", ")}`,
    grantType,
  );
  if (request.serviceAccount) {
    const form = "must be 1 to 253 printable characters without spaces at the ends";
    const hours = lifetimeOf(request) / 3_600_000;
    if (request.breakGlass) {
      faults.push("the service account and break-glass options cannot be combined");
    }
    check(NAME.test(user), `the user ${form}`, user);
    check(!user.startsWith("system:"), 'the user must not begin with "system:"', user);
    check(groups.length <= MAX_GROUPS, `there must be at most ${MAX_GROUPS} groups`, groups.length);
    for (const group of groups.slice(0, MAX_GROUPS)) {
      check(NAME.test(group), `a group ${form}`, group);
    }
    check(
      hours > 0 && hours <= MAX_TTL_HOURS,
      `the ttl must be above 0 and at most ${MAX_TTL_HOURS}h`,
      `${hours}h`,
    );
  }
  if (faults.length === 0) return;
  throw new CodedError("invalidArgument", `Cannot make a kubeconfig: ${faults.join("; ")}`);
}

async function proxied(
  options: KubeconfigOptions,
  call: Caller,
  cluster: string,
  name: string,
  request: KubeconfigRequest,
): Promise<KubeconfigInput> {
  const { authorizer, tokens, issue, openProxy } = options;
  const { serviceAccount, serviceAccountUser: user, serviceAccountGroups: groups } = request;
  const principal = authorizer.principalOf(call);
  requireGroups(authorizer, principal, cluster);
  tokens.uuidOf(cluster);
  const { url, caPem } = await openProxy();
  const isStrict = omniClientOf(call) === "from1.11";
  if (isStrict && caPem !== undefined && caPem !== options.api.caPem) {
    throw new CodedError(
      "failedPrecondition",
      "The Kubernetes proxy has another CA than the API, and omnictl refuses a kubeconfig with a CA: " +
        `run "${sh`batuta ctl kubeconfig ${cluster}`}" instead`,
    );
  }
  const userName = `${name}-${serviceAccount ? user : principal.identity}`;
  const order: TokenRequest = {
    principal,
    cluster,
    ...(serviceAccount && { as: { user, groups, lifetimeMs: lifetimeOf(request) } }),
  };
  // Only a person can sign in with a browser.
  const signsIn = principal.kind === "user" && !serviceAccount && request.grantType !== "token";
  return {
    clusterName: name,
    contextName: serviceAccount ? userName : name,
    userName,
    server: url,
    ...(caPem !== undefined && !isStrict && { ca: caPem }),
    user: signsIn
      ? oidcUser(options, cluster, userName, request, isStrict)
      : { kind: "token", token: await issue(call, order) },
  };
}

function oidcUser(
  { issuerUrl, api: { caPem } }: KubeconfigOptions,
  cluster: string,
  userName: string,
  { grantType, oidcCacheBaseDir, oidcCacheIsolation }: KubeconfigRequest,
  isStrict: boolean,
): KubeUser {
  // The plugin opens a browser by default. Omni's client accepts a grant type only together with the
  // redirect URL of a typed code, with which a browser would never return to the plugin.
  const isTyped = grantType === "authcode-keyboard";
  const folder = userName.replace(/[^\w.@-]/g, "_");
  const flags = {
    "certificate-authority-data": !isStrict && caPem && pemToBase64(caPem),
    "grant-type": isTyped && grantType,
    "oidc-redirect-url": isTyped && OUT_OF_BAND,
    "token-cache-dir": oidcCacheIsolation
      ? `${oidcCacheBaseDir || "~/.kube/cache/oidc-login"}/${folder}`
      : oidcCacheBaseDir,
  };
  const extraArgs = Object.entries(flags).flatMap(([flag, value]) =>
    value ? `--${flag}=${value}` : []
  );
  return { kind: "oidc", issuerUrl, cluster, extraArgs, execVersion: isStrict ? "v1" : "v1beta1" };
}

async function direct(
  options: KubeconfigOptions,
  call: Caller,
  cluster: string,
  name: string,
): Promise<KubeconfigInput> {
  const { certs: { k8s } } = await breakGlass(options, call, cluster);
  // Fall back to "localhost", which every control plane's certificate covers, for the user's own
  // tunnel.
  const [host = "localhost"] = directAddresses(options.state, cluster);
  const client = await issueKubernetesAdminCertificate(k8s, {
    commonName: `break-glass:${options.authorizer.principalOf(call).identity}`,
    nowMs: Date.now(),
  });
  return {
    clusterName: name,
    contextName: name,
    server: `https://${formatHostPort({ host, port: 6443 })}`,
    ca: k8s.crt,
    user: { kind: "certificate", client },
  };
}
