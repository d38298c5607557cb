// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the Kubernetes proxy for `kubectl`, with its tokens and OIDC issuer. @module */

import { createIssuerRoutes, type IssuerOptions } from "../../access/issuer/oidc.ts";
import { Tokens } from "../../access/issuer/tokens.ts";
import { systemClock as clock } from "../../base/clock.ts";
import { CodedError, formatError } from "../../base/errors.ts";
import { periodic } from "../../cosi/engine/reconciler.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { formatHostPort } from "../../lang/host_port.ts";
import type { Service } from "../../rpc/grpc/service.ts";
import type { HttpRoutes } from "../../rpc/http1/routes.ts";
import type { ManagementHandlers } from "../api/management.ts";
import { apiHostOf, hasApiTls } from "../config/api_url.ts";
import { kubernetesProxyAddressOf } from "../config/kubernetes_proxy_section.ts";
import { type Destination, kubeconfigHandlers } from "../services/management/kubeconfig.ts";
import { createTokenService, issueToken } from "../services/management/kubernetes_tokens.ts";
import { admitToken, requireGroups } from "../proxy/kubernetes/admission.ts";
import { serveKubernetesProxy } from "../proxy/kubernetes/proxy.ts";
import type { ControlPlanes } from "../proxy/kubernetes/upstreams.ts";
import { readConfiguredCa } from "./api_certificate.ts";
import { type ApiPort, listenConfigured } from "./api_port.ts";
import { type Context, inBackground, startReconcilers } from "./context.ts";

/** The handlers that the API port serves for the Kubernetes proxy. */
export interface KubernetesApis {
  readonly handlers: ManagementHandlers;
  readonly service: Service;
  readonly http: HttpRoutes;
}

const PRUNE_EVERY_MS = 10 * 60_000;

/**
 * Starts the token store, the OIDC issuer and the proxy. If the proxy is not needed yet, its port
 * and certificate are created at the first kubeconfig request. A failure to listen stops the
 * server's start only if `kubernetesProxy.bindAddress` is set.
 */
export async function startKubernetesProxy(
  context: Context,
  apiPort: ApiPort,
  state: StateCore,
  planes: ControlPlanes,
): Promise<KubernetesApis> {
  const { config, log } = context;
  const { authorizer, confirmations } = apiPort;
  const issuerUrl = `${apiPort.url}/oidc`;
  const tokens = new Tokens({
    state,
    clock: context.clock,
    issuerUrl,
    findPrincipal: (name) => authorizer.findPrincipal(name),
  });
  startReconcilers(
    context,
    state,
    periodic("access.TokenPruning", PRUNE_EVERY_MS, () => tokens.prune()),
  );
  let opened: Promise<Destination> | undefined;
  const openProxy = (): Promise<Destination> =>
    opened ??= openPort(context, apiPort, tokens, planes).catch((error) => {
      opened = undefined;
      // Clients receive only the message, so it includes the cause.
      throw new CodedError(
        "failedPrecondition",
        `Cannot open the Kubernetes proxy (kubernetesProxy.bindAddress): ${formatError(error)}`,
      );
    });
  if (config.kubernetesProxy.bindAddress !== undefined) await openProxy();
  else if (authorizer.mode === "accounts" && hasApiTls(config) || tokens.list().length > 0) {
    await openProxy().catch((error) =>
      log.warn("kubernetes proxy failed to start listening", { error })
    );
  }
  const issue: IssuerOptions["issue"] = async (caller, order) => {
    await openProxy();
    return await issueToken(authorizer, tokens, caller, order);
  };
  const admit: IssuerOptions["admit"] = (identity, cluster) => {
    const principal = authorizer.findPrincipal(identity);
    if (principal === undefined) {
      throw new CodedError(
        "unauthenticated",
        "The account was removed, so it gets no Kubernetes token",
      );
    }
    requireGroups(authorizer, principal, cluster);
    tokens.uuidOf(cluster);
    return principal;
  };
  const isAllowed = config.auth.breakGlass;
  return {
    handlers: kubeconfigHandlers({
      state,
      authorizer,
      isAllowed,
      tokens,
      api: apiPort,
      issuerUrl,
      issue,
      openProxy,
    }),
    service: createTokenService(authorizer, tokens),
    http: authorizer.mode === "accounts"
      ? createIssuerRoutes({
        issuerUrl,
        formerIssuerOf: (request) => apiPort.formerUrls.urlOfCaller(request)?.concat("/oidc"),
        clock,
        key: tokens.key,
        confirmations,
        admit,
        issue,
      })
      : {},
  };
}

async function openPort(
  context: Context,
  { authorizer, certificate, formerUrls }: ApiPort,
  tokens: Tokens,
  planes: ControlPlanes,
): Promise<Destination> {
  const { config, log, signal } = context;
  const { advertisedUrl, maxRequests } = config.kubernetesProxy;
  const { host: hostname, port } = kubernetesProxyAddressOf(config);
  const ofApi = await certificate();
  const tls = config.acme.kubernetesProxy ? ofApi : ofApi.builtIn ?? ofApi;
  const listener = listenConfigured(context, { hostname, port, alpn: ["http/1.1"] }, tls);
  const admit = (id: string) => admitToken(authorizer, tokens, id);
  inBackground(
    context,
    serveKubernetesProxy(listener, {
      admit,
      authorizer,
      formerUrls,
      planes,
      maxRequests,
      clock,
      log,
      signal,
    }),
  );
  const url = advertisedUrl ??
    `https://${formatHostPort({ host: apiHostOf(config), port: listener.port })}`;
  log.info("kubernetes proxy started", { address: url });
  const { externalTls } = config.kubernetesProxy;
  return { url, caPem: externalTls ? await readConfiguredCa(context) : tls.caPem };
}
