// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server's IPv6 address inside the WireGuard tunnel, shared by the tunnel and the machine
 * configuration generator.
 *
 * @module
 */

/** The server's own address inside every tunnel; fixed by the siderolink protocol. */
export const SERVER_TUNNEL_ADDRESS = "fdae:41e4:649b:9303::1";

/** The port of the KMS inside the tunnel. Encrypted machines store it, so it never changes. */
export const KMS_PORT = 8094;

/** The endpoint of the KMS in machine configurations. WireGuard encrypts the calls. */
export const KMS_ENDPOINT = `grpc://[${SERVER_TUNNEL_ADDRESS}]:${KMS_PORT}`;

/**
 * The port at which a worker reaches its cluster's Kubernetes API, both on a control plane and at
 * the server's tunnel address.
 */
export const WORKER_API_PORT = 6443;
