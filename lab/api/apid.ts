// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the Talos API on port 50000: without client authentication in maintenance mode, and
 * with mutual TLS once the machine is configured.
 *
 * @module
 */

import { andThen } from "../../lib/base/awaitable.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { ipv6Bytes, isTunnelAddress } from "../../link/addresses.ts";
import type { Interceptor } from "../../lib/rpc/grpc/call_observer.ts";
import type { CallContext, Service, ServiceMethod } from "../../lib/rpc/grpc/service.ts";
import { createRpcServer, type RpcServer } from "../../lib/rpc/server.ts";
import type { IncomingStream } from "../../lib/rpc/stream/stream.ts";
import { type TlsStream, wrapTlsServer } from "../../lib/rpc/stream/tls.ts";
import type { CertificateAndKey } from "../../talos/config/secrets/pki.ts";
import { isMaintenanceMethod, mayCall, rolesOfCall, rolesOfCertificate } from "./access.ts";
import { freezable } from "./api_hang.ts";
import { type ApidMode, type Boot, clusterIdOf } from "../boot/boot.ts";
import { blocksClient, isDirectlyReachable, type ServingNetwork } from "../network/direct.ts";
import { blocksServer } from "../network/server_access.ts";
import type { MachineApi } from "../world.ts";
import { findTarget, withForwarding } from "./forwarding.ts";
import { clusterService } from "./cluster_service.ts";
import { isIssuedBy } from "../../lib/rpc/stream/client_certificate.ts";
import { imageService } from "./image_calls.ts";
import { lifecycleService } from "./lifecycle_service.ts";
import { countCall } from "../machine_core.ts";
import { machineService } from "./machine_service.ts";
import { stateService } from "./state_service.ts";
import { timeService } from "./time_service.ts";
import { mdService } from "./md_service.ts";
import { supportsRaid } from "../raid.ts";
import { storageService } from "./storage_service.ts";
import { hasFullMaintenanceApi, refusesStrayRoles } from "../versions.ts";

const APID_PORT = 50000;

/** Serves the Talos API in the machine's current mode on one network, until power-off. */
export async function serveApid(
  boot: Boot,
  findNetwork: () => ServingNetwork | undefined,
): Promise<void> {
  const { core, signal } = boot;
  while (!signal.aborted) {
    await core.changed.until(() => boot.apid !== undefined && findNetwork() !== undefined, signal);
    const [{ apid }, network] = [boot, findNetwork()];
    if (apid === undefined || network === undefined) continue;
    const fallback = apid.kind === "mtls"
      ? apid.certificate
      : await core.world.maintenanceCertificate();
    const listener = await network.listen(APID_PORT);
    const servers = new RoleServers(boot, apid);
    const open = new Set<IncomingStream>();
    const accepting = (async () => {
      for await (const accepted of listener) {
        if (
          blocksServer(boot, network, APID_PORT) ||
          blocksClient(boot, accepted.remoteAddress, APID_PORT)
        ) {
          accepted.stream.close();
          continue;
        }
        const incoming = { ...accepted, stream: freezable(boot, accepted.stream) };
        open.add(incoming);
        // A renewed certificate is used for new connections. Open connections are kept.
        const mode = boot.apid ?? apid;
        const certificate = mode.kind === "mtls" ? mode.certificate : fallback;
        void serveClient(mode, certificate, incoming, servers).finally(() => open.delete(incoming));
      }
    })();
    try {
      await core.changed.until(
        () => boot.apid?.kind !== apid.kind || findNetwork() !== network,
        signal,
      );
    } finally {
      listener.close();
      // A mode change restarts the service. In-flight calls get a short time to finish.
      await servers.drain(signal.aborted ? 0 : DRAIN_MS);
      for (const { stream } of open) stream.close();
      await accepting;
    }
  }
}

/** Lets the other machines of the cluster call this machine, until power-off. */
export async function servePeers(boot: Boot): Promise<void> {
  const { core, signal } = boot;
  const { apis } = core.world.cluster(clusterIdOf(boot) ?? "");
  apis.set(core.hardware.address, {
    runsTrustd: () => boot.services.get("trustd")?.state === "Running",
    isListening: () => boot.apid?.kind === "mtls" && boot.apiHang === undefined,
    servedTo: (roles) => createMachineApi(boot, "mtls", roles),
    facts: () => boot.config?.facts,
  });
  try {
    await core.changed.until(() => false, signal);
  } finally {
    apis.delete(core.hardware.address);
  }
}

/** The server disconnects a client that sends PINGs more often. This is the grpc-go default. */
const PING_INTERVAL_MS = 5 * 60_000;
/** The server sends a PING to a client that is idle this long. This is the grpc-go default. */
const KEEPALIVE_MS = 2 * 3_600_000;

/** Time for calls in flight when the service restarts. */
const DRAIN_MS = 100;

async function serveClient(
  apid: ApidMode,
  certificate: CertificateAndKey,
  incoming: IncomingStream,
  servers: RoleServers,
): Promise<void> {
  let secure: TlsStream | undefined;
  try {
    secure = await wrapTlsServer(incoming.stream, {
      cert: certificate.crt,
      key: certificate.key,
      ...(apid.kind === "mtls" ? { ca: apid.authorities, requestClientCert: "require" } : {}),
    });
    const roles = rolesOf(apid, secure, incoming.remoteAddress, servers.nowMs());
    await servers.of(roles).handle({ ...incoming, stream: secure });
  } catch (error) {
    servers.log.debug("client of an emulated machine refused", {
      address: incoming.remoteAddress,
      error,
    });
    // No reply is sent: a rejected client sees only a TLS error or a closed connection.
  } finally {
    secure?.close();
    incoming.stream.close();
  }
}

function rolesOf(
  apid: ApidMode,
  { peerCertificate }: TlsStream,
  address: string,
  nowMs: number,
): Set<string> {
  if (apid.kind === "maintenance") {
    // Every client that connects through the tunnel is an administrator.
    return new Set([
      address.includes(":") && isTunnelAddress(ipv6Bytes(address)) ? "os:admin" : "os:reader",
    ]);
  }
  // The TLS layer requires a client certificate but does not verify its issuer.
  if (peerCertificate === undefined || !isIssuedBy(peerCertificate, apid.authorities, nowMs)) {
    throw new CodedError("unauthenticated", "a client certificate of the cluster is required");
  }
  return rolesOfCertificate(peerCertificate.toString());
}

/** One gRPC server per set of roles, so that each handler knows its caller's permissions. */
class RoleServers {
  readonly #servers = new Map<string, RpcServer>();
  readonly #boot: Boot;
  readonly #apid: ApidMode;

  constructor(boot: Boot, apid: ApidMode) {
    this.#boot = boot;
    this.#apid = apid;
  }

  /** The current time on the machine's clock. */
  nowMs(): number {
    return this.#boot.core.clock.nowMs();
  }

  /** The logger for rejected clients. */
  get log(): Logger {
    return this.#boot.core.log;
  }

  /** The server for clients with these roles. */
  of(roles: ReadonlySet<string>): RpcServer {
    const key = [...roles].sort().join();
    const known = this.#servers.get(key);
    if (known !== undefined) return known;
    const made = createMachineServer(this.#boot, this.#apid, roles);
    this.#servers.set(key, made);
    return made;
  }

  /** Closes all connections after in-flight calls have finished. */
  async drain(timeoutMs: number): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.drain(timeoutMs)));
  }
}

/**
 * Unary calls are delayed inside their handlers, so a received call runs even if its caller left.
 */
function withDelay({ name, methods }: Service, delay: () => Promise<void> | undefined): Service {
  const delayed = (method: ServiceMethod): ServiceMethod => {
    const { handler } = method;
    if (!("unary" in handler)) return method;
    const unary: typeof handler.unary = (request, context) =>
      andThen(delay(), () => handler.unary(request, context));
    return { ...method, handler: { unary } };
  };
  return { name, methods: methods.map(delayed) };
}

function createMachineServer(
  boot: Boot,
  { kind }: ApidMode,
  roles: ReadonlySet<string>,
): RpcServer {
  const { services, admit } = createMachineApi(boot, kind, roles);
  return createRpcServer({
    log: boot.core.log,
    limits: { minPingIntervalMs: PING_INTERVAL_MS, keepaliveMs: KEEPALIVE_MS },
    services: isDirectlyReachable(boot)
      ? services.map((service) => withForwarding(boot, roles, service))
      : [...services],
    interceptors: [
      // Like grpc-go, reply in the encoding of the request.
      (call) => call.compressReplies(call.requestEncoding === "gzip"),
      (call, method) =>
        (findTarget(boot, call, method)?.servedTo(roles).admit ?? admit)(call, method),
    ],
  });
}

function createMachineApi(
  boot: Boot,
  kind: ApidMode["kind"],
  roles: ReadonlySet<string>,
): MachineApi {
  const { core } = boot;
  const isSmall = kind === "maintenance" && !hasFullMaintenanceApi(boot.version);
  const services = [
    stateService(boot, roles),
    machineService(boot),
    timeService(boot),
    storageService(boot, roles),
    clusterService(boot, roles),
  ];
  if (hasFullMaintenanceApi(boot.version)) {
    services.push(lifecycleService(boot), imageService(boot));
  }
  if (supportsRaid(boot.version)) services.push(mdService(boot, roles));
  const refusalOf = (
    call: CallContext,
    { service, name }: Pick<ServiceMethod, "service" | "name">,
  ) => {
    if (isSmall && !isMaintenanceMethod(service, name)) {
      return new CodedError("unimplemented", "API is not implemented in maintenance mode");
    }
    const hasStrayRole = call.metadata.has("talos-role") && !roles.has("os:impersonator");
    if (hasStrayRole && boot.apid?.kind === "mtls" && refusesStrayRoles(boot.version)) {
      return new CodedError("permissionDenied", "client doesn't have impersonator role");
    }
    return mayCall(rolesOfCall(roles, call), service, name)
      ? undefined
      : new CodedError("permissionDenied", "not authorized");
  };
  const delay = (): Promise<void> | undefined => {
    if (boot.apiHang === "machined") {
      return core.changed.until(() => boot.apiHang !== "machined", boot.signal);
    }
    return core.latencyMs > 0 ? core.clock.sleep(core.latencyMs, boot.signal) : undefined;
  };
  const admit: Interceptor = (call, method) => {
    const { service, name, type } = method;
    const isMachine = service === "machine.MachineService";
    countCall(core, isMachine ? name : `${service.slice(service.lastIndexOf(".") + 1)}/${name}`);
    const refusal = refusalOf(call, method);
    if (refusal === undefined) return type === "unary" ? undefined : delay();
    return andThen(delay(), () => {
      throw refusal;
    });
  };
  return { services: services.map((service) => withDelay(service, delay)), admit };
}
