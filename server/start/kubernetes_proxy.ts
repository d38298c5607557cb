// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the Kubernetes proxy for `kubectl`, with its tokens and OIDC issuer. @module */

import type { AuditLog } from "../../access/audit/log.ts";
import { createIssuerRoutes, type IssuerOptions } from "../../access/issuer/oidc.ts";
import { Tokens } from "../../access/issuer/tokens.ts";
import { systemClock as clock } from "../../lib/base/clock.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { periodic } from "../../lib/cosi/engine/reconciler.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import type { PacketTunnel } from "../../link/tunnel/tunnel.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import type { HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import type { ManagementHandlers } from "../api/management.ts";
import { apiHostOf, hasApiTls } from "../config/api_url.ts";
import { kubernetesProxyAddressOf } from "../config/kubernetes_proxy_section.ts";
import { type Destination, kubeconfigHandlers } from "../services/management/kubeconfig.ts";
import { createTokenService, issueToken } from "../services/management/kubernetes_tokens.ts";
import { admitToken, requireGroups } from "../proxy/kubernetes/admission.ts";
import {
  type ControlOptions,
  type ControlPlanes,
  type RunningProxy,
  startProxyControl,
} from "../proxy/kubernetes/control.ts";
import { readConfiguredCa } from "./api_certificate.ts";
import type { ApiPort } from "./api_port.ts";
import { type Context, startReconcilers } from "./context.ts";

/** The handlers that the API port serves for the Kubernetes proxy. */
export interface KubernetesApis {
  readonly handlers: ManagementHandlers;
  readonly service: Service;
  readonly http: HttpRoutes;
}

interface Parts extends Pick<ControlOptions, "runDataPath" | "admit" | "state" | "planes"> {
  readonly audit: AuditLog | undefined;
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
  { tunnel, audit }: { readonly tunnel: PacketTunnel; readonly audit: AuditLog | undefined },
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
  const openProxy = openerOf(context, apiPort, {
    runDataPath: (port) => runNextTo(tunnel, port),
    admit: (id) => {
      if (!state.isFenced()) return admitToken(authorizer, tokens, id);
      // The new active server may have revoked the token.
      throw new CodedError("unavailable", "This server is no longer the active server; try again");
    },
    state,
    planes,
    audit,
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

/** Without a tunnel the proxy only refuses requests, which needs no thread. */
async function runNextTo(tunnel: PacketTunnel, port: MessagePort): Promise<never> {
  if (tunnel.sendPort !== undefined) tunnel.sendPort(port);
  else (await import("../proxy/kubernetes/data_path.ts")).runDataPath(port, tunnel.net);
  return await tunnel.failed;
}

/** Returns a function that opens the port once. It is closed as soon as the server stops. */
function openerOf(context: Context, apiPort: ApiPort, parts: Parts): () => Promise<Destination> {
  let opened: ReturnType<typeof openPort> | undefined;
  const close = () => opened?.then(({ proxy }) => proxy.close(), () => {});
  context.signal.addEventListener("abort", close);
  context.cleanup.defer(close);
  return () =>
    opened ??= openPort(context, apiPort, parts).catch((error) => {
      opened = undefined;
      // Clients receive only the message, so it includes the cause.
      throw new CodedError(
        "failedPrecondition",
        `Cannot open the Kubernetes proxy (kubernetesProxy.bindAddress): ${formatError(error)}`,
      );
    });
}

async function openPort(
  context: Context,
  { authorizer, certificate, formerUrls }: ApiPort,
  parts: Parts,
): Promise<Destination & { readonly proxy: RunningProxy }> {
  const { config, log, signal, tlsListeners } = context;
  signal.throwIfAborted();
  const { advertisedUrl, maxRequests, externalTls } = config.kubernetesProxy;
  const { host: hostname, port } = kubernetesProxyAddressOf(config);
  const ofApi = await certificate();
  const tls = config.acme.kubernetesProxy ? ofApi : ofApi.builtIn ?? ofApi;
  const caPem = externalTls ? readConfiguredCa(context) : tls.caPem;
  const listen = { hostname, port, certFile: tls.certificate, keyFile: tls.key, maxRequests };
  const proxy = await startProxyControl({ ...parts, listen, authorizer, formerUrls, log });
  tlsListeners.push({ port: proxy.port, certFile: tls.certificate, reload: proxy.reload });
  parts.audit?.sources.push(proxy.flush);
  const url = advertisedUrl ??
    `https://${formatHostPort({ host: apiHostOf(config), port: proxy.port })}`;
  log.info("kubernetes proxy started", { address: url });
  return { url, caPem, proxy };
}
