// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The client with which the emulated kubelets read and write objects in a real API server.
 *
 * @module
 */

import { systemClock } from "../../../lib/base/clock.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { createKubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { createKubernetesCaller } from "../../../adapters/kubernetes/caller.ts";
import { asTrees, parseTree } from "../../../adapters/kubernetes/objects.ts";
import { assertSuccess } from "../../../adapters/kubernetes/api_errors.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import type { CertificateAndKey } from "../../../talos/config/secrets/pki.ts";
import type { Tree } from "../../machine_config.ts";

/** Calls with administrator permissions. They throw a `CodedError` for an error response. */
export interface AdminClient extends Disposable {
  isReady(): Promise<boolean>;
  list(path: string): Promise<readonly Tree[]>;
  /** Creates or updates an object with server-side apply. */
  apply(path: string, object: Tree): Promise<void>;
  /** Sends a JSON merge patch. A conflict is no error: the caller reads the object again. */
  merge(path: string, patch: Tree): Promise<void>;
  /** Deletes the object with this UID, without a grace period. */
  remove(path: string, uid: string): Promise<void>;
}

/** Creates a client of the API server on a port of loopback. */
export function openAdminClient(
  port: number,
  authority: CertificateAndKey,
  admin: CertificateAndKey,
): AdminClient {
  const caller = createKubernetesCaller({
    net: { dial: (hostname, port) => dialTcp({ hostname, port }) },
    clock: systemClock,
    issueClientCertificate: () => Promise.resolve({ crt: admin.crt, key: new Secret(admin.key) }),
    // A long timeout: the API server starts slowly on a busy host, and there is no fallback.
    answerMs: 30_000,
  });
  const target = {
    cluster: "lab",
    endpoints: [`127.0.0.1:${port}`],
    authority: { crt: authority.crt, key: new Secret(authority.key) },
  };
  const send = async (method: string, path: string, object?: Tree): Promise<Tree> => {
    const type = method === "PATCH" ? "application/apply-patch+yaml" : "application/json";
    const content = object && { headers: { "content-type": type }, body: JSON.stringify(object) };
    const reply = await caller.call(target, { method, target: path, ...content });
    assertSuccess(`${method} ${path}`, target, reply);
    return parseTree(reply.text);
  };
  return {
    isReady: async () => (await createKubernetesApi(caller, systemClock).health(target)).isReady,
    list: async (path) => asTrees((await send("GET", path)).items),
    apply: async (path, object) =>
      void await send("PATCH", `${path}?fieldManager=kubelet&force=true`, object),
    merge: async (path, patch) => {
      const headers = { "content-type": "application/merge-patch+json" };
      const body = JSON.stringify(patch);
      const reply = await caller.call(target, { method: "PATCH", target: path, headers, body });
      if (reply.status !== 409) assertSuccess(`PATCH ${path}`, target, reply);
    },
    remove: async (path, uid) =>
      void await send("DELETE", path, { gracePeriodSeconds: 0, preconditions: { uid } }),
    [Symbol.dispose]: () => caller.close(),
  };
}
