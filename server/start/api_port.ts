// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Opens the API port early in startup. While the server is starting or on standby, the port answers
 * health probes and tells clients to retry.
 *
 * @module
 */

import { WARNING_HEADER } from "../../lib/rpc/grpc/metadata.ts";
import { overloadWarning } from "./load.ts";
import { methodRequirement } from "../../access/permissions/methods.ts";
import { type Confirmations, createConfirmations } from "../../access/sign_in/confirmations.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { ListService } from "../../proto/gen/batuta/lists_pb.ts";
import { NameService } from "../../proto/gen/batuta/names_pb.ts";
import { ViewService } from "../../proto/gen/batuta/view_pb.ts";
import { State } from "../../proto/gen/cosi/resource_pb.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { rawService } from "../../lib/rpc/grpc/service.ts";
import { withLimits } from "../../lib/rpc/http2/limits.ts";
import type { RpcServer, RpcServerOptions } from "../../lib/rpc/server.ts";
import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import { listenTcp, type TcpAddress } from "../../lib/rpc/stream/tcp.ts";
import { listenTls, type TlsListenerOptions } from "../../lib/rpc/stream/tls_listener.ts";
import { type Authorizer, createAuthorizer } from "../api/authorizer.ts";
import { type Admitter, createAuthorizingServer } from "../api/authorizing_server.ts";
import { headerOf } from "../api/browsers.ts";
import { FormerUrls } from "../api/former_urls.ts";
import { createHttpRoutes, textReply } from "../api/http.ts";
import { type RunningCalls, trackRunningCalls } from "../api/running_calls.ts";
import { createJsonApi } from "../json_api/gateway.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import type { Config } from "../config/parse_config.ts";
import { apiUrlOf, hasApiTls } from "../config/api_url.ts";
import { type ApiCertificate, openApiCertificate, readConfiguredCa } from "./api_certificate.ts";
import { closeRpc, type Context, inBackground } from "./context.ts";

/**
 * The port closes after the state and the tunnel, so open calls can only send what they have. Every
 * restart with an open stream is longer by this time, in ms.
 */
const LAST_RESPONSES_MS = 250;

/** The time for running calls at shutdown, in ms. The Kubernetes proxy still serves meanwhile. */
const RUNNING_CALLS_MS = 1_000;

/** What the port serves. */
type Apis = Pick<RpcServerOptions, "services" | "divert" | "http">;

/** The API port. The startup placeholder serves it first, then the real APIs. */
export interface ApiPort {
  readonly port: number;
  /** The advertised URL: scheme, host and port. */
  readonly url: string;
  readonly formerUrls: FormerUrls;
  /** The CA of the port's certificate, if clients do not trust it by default. */
  readonly caPem: string | undefined;
  /**
   * Returns the port's certificate for use on other ports. If it has none, the built-in one is
   * created.
   */
  certificate(): Promise<ApiCertificate>;
  /** Authenticates every caller of the port. Handlers use it to authorize access to resources. */
  readonly authorizer: Authorizer;
  /** The confirmation prompts of the sign-in page. */
  readonly confirmations: Confirmations;
  /** Sets the reason that clients see while the server is not serving yet. */
  setReason(reason: string): void;
  /** Replaces the startup placeholder with the real APIs, behind authorization. */
  handTo(apis: Apis): Promise<void>;
  /** Refuses new calls and lets the running ones finish, while their changes are still audited. */
  finishCalls(): Promise<void>;
}

/** Opens the port. At shutdown it is closed with the RPC server that currently serves it. */
export async function openApiPort(context: Context): Promise<ApiPort> {
  const { config, log, cleanup } = context;
  const { host: hostname, port } = config.api.bindAddress;
  let opened: Promise<ApiCertificate> | undefined;
  const certificate = () => opened ??= openApiCertificate(context);
  const tls = hasApiTls(config) ? await certificate() : undefined;
  const alpn = ["h2", "http/1.1"];
  const listener = listenConfigured(context, { hostname, port, alpn }, tls ?? config.api.tls);
  const reach = classifyHost(hostname) === "loopback" ? "loopback" : "exposed";
  const { enabled, publicMetrics } = config.auth;
  const url = apiUrlOf(config, listener.port);
  const origins = { own: url, others: config.api.browserOrigins };
  const formerUrls = new FormerUrls(url, config.api.formerUrls);
  const authorizer = createAuthorizer(CATALOGUE, {
    mode: enabled ? "accounts" : reach,
    publicMetrics,
    origins,
  });
  // Requests are buffered before authentication, so unauthenticated clients must not fill the whole
  // buffer.
  const limits = { reservedBufferBytes: enabled ? withLimits().maxTotalBufferBytes / 2 : 0 };
  const { decompress } = context.decompressor;
  const calls = trackRunningCalls(context.observer);
  const serverOf = (apis: Apis, whyNotServing?: () => string): RpcServer =>
    createAuthorizingServer(watched(context, authorizer, formerUrls, calls), {
      ...apis,
      gateway: createJsonApi({ services: apis.services, origins, decompress, log, whyNotServing }),
      log,
      observer: calls.observer,
      limits,
    });
  let reason = "starting";
  let current = serverOf(waitingApis(context, () => reason), () => reason);
  inBackground(context, acceptFor(listener, () => current));
  cleanup.defer(() => closeRpc(current, listener, LAST_RESPONSES_MS));
  return {
    port: listener.port,
    url,
    formerUrls,
    caPem: tls?.caPem ?? readConfiguredCa(context),
    certificate,
    authorizer,
    confirmations: createConfirmations(systemClock),
    setReason: (text) => {
      reason = text;
    },
    finishCalls: () => calls.finish(RUNNING_CALLS_MS),
    handTo: async (apis) => {
      const before = current;
      current = serverOf(apis);
      // Close the placeholder's connections at once; the next health probe reconnects.
      await before.drain(0);
      before.close();
    },
  };
}

/**
 * Adds the refusal at shutdown, the warning of an overload, and the recording and redirect of clients
 * that call a former URL.
 */
function watched(
  context: Context,
  authorizer: Authorizer,
  formerUrls: FormerUrls,
  calls: RunningCalls,
): Admitter {
  return {
    origins: authorizer.origins,
    redirectOf: (request) => formerUrls.redirectOf(request),
    admit(caller, isStream) {
      if (!("method" in caller)) {
        calls.admit();
        const warning = overloadWarning(context);
        if (warning !== undefined) caller.setHeader(WARNING_HEADER, warning);
      }
      const admitted = authorizer.admit(caller, isStream);
      const url = formerUrls.urlOfCaller(caller);
      if (url === undefined || (methodRequirement(caller.path) ?? "nothing") === "nothing") {
        return admitted;
      }
      return Promise.resolve(admitted).then(() =>
        formerUrls.record(url, authorizer.principalOf(caller), headerOf(caller, "user-agent"))
      );
    },
  };
}

async function acceptFor(listener: StreamListener, current: () => RpcServer): Promise<void> {
  for await (const incoming of listener) void current().handle(incoming);
}

function waitingApis({ registry, ui }: Context, reason: () => string): Apis {
  const refuse = (): never => {
    throw new CodedError("unavailable", `Cannot serve yet: ${reason()}`);
  };
  const services = [State, ViewService, NameService, ListService].map(({ typeName, methods }) =>
    rawService(
      typeName,
      Object.fromEntries(
        methods.map(({ name, methodKind }) => [
          name,
          methodKind === "unary" ? { unary: refuse } : { serverStream: refuse },
        ]),
      ),
    )
  );
  const later = () => ({
    ...textReply(503, [`Cannot serve yet: ${reason()}`]),
    headers: { refresh: "2" },
  });
  return {
    services,
    http: {
      ...ui && { "/": later, "/ui/*": later },
      ...createHttpRoutes({
        registry,
        readiness: () => ({ problems: [reason()], notes: [] }),
      }),
    },
  };
}

/** Opens a listener, with TLS if a certificate and key are configured. */
export function listenConfigured(
  { log, tlsListeners }: Context,
  at: TcpAddress & Pick<TlsListenerOptions, "alpn" | "onHandshake" | "allowsPlaintext">,
  { certificate, key }: Config["siderolink"]["tls"],
): StreamListener {
  if (certificate === undefined || key === undefined) return listenTcp(at);
  const listener = listenTls({ ...at, log, certFile: certificate, keyFile: key });
  tlsListeners.push(listener);
  return listener;
}
