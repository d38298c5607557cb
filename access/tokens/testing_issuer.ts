// SPDX-License-Identifier: AGPL-3.0-or-later

/** An OIDC issuer on a loopback port, with the claims of GitHub Actions and GitLab CI. @module */

import { exportJWK, generateKeyPair, type JWTPayload, SignJWT } from "jose";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";

/** The audience of the tokens. */
export const AUDIENCE = "https://batuta.example.org";

/** The claims of a GitHub Actions job. */
export const GITHUB_CLAIMS = {
  sub: "repo:acme/infra:ref:refs/heads/main",
  repository: "acme/infra",
  repository_id: "74",
  repository_owner: "acme",
  repository_owner_id: "4711",
  ref: "refs/heads/main",
  ref_type: "branch",
  event_name: "push",
  actor: "renovate[bot]",
  run_id: "1234",
  job_workflow_ref: "acme/infra/.github/workflows/deploy.yml@refs/heads/main",
};

/** The claims of a GitLab CI job. */
export const GITLAB_CLAIMS = {
  sub: "project_path:acme/platform/infra:ref_type:branch:ref:main",
  namespace_id: "72",
  namespace_path: "acme/platform",
  project_id: "22",
  project_path: "acme/platform/infra",
  ref: "main",
  ref_type: "branch",
  ref_protected: "true",
  groups_direct: ["acme/platform", "acme/security"],
  job_id: "302",
  runner_id: 1,
};

async function newKey() {
  const { publicKey, privateKey } = await generateKeyPair("RS256");
  return { privateKey, jwk: { ...await exportJWK(publicKey), kid: crypto.randomUUID() } };
}

/** Starts the issuer, with a certificate of its own CA. */
export async function startIssuer() {
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=issuer");
  let signer = await newKey();
  const requests: string[] = [];
  const discovery: Record<string, string> = {};
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, cert, key: key.replaceAll("ED25519 ", ""), onListen() {} },
    (request) => {
      const { pathname } = new URL(request.url);
      requests.push(pathname);
      if (pathname === "/.well-known/openid-configuration") return Response.json(discovery);
      if (pathname === "/oauth/discovery/keys") return Response.json({ keys: [signer.jwk] });
      return new Response(null, { status: 404 });
    },
  );
  const url = `https://127.0.0.1:${server.addr.port}`;
  Object.assign(discovery, { issuer: url, jwks_uri: `${url}/oauth/discovery/keys` });
  return {
    url,
    ca: authority.cert,
    requests,
    discovery,
    jwks: () => JSON.stringify({ keys: [signer.jwk] }),
    rotate: async () => void (signer = await newKey()),
    sign(claims: JWTPayload): Promise<string> {
      const iat = Math.floor(Date.now() / 1000);
      return new SignJWT({ iss: url, aud: AUDIENCE, iat, nbf: iat - 5, exp: iat + 300, ...claims })
        .setProtectedHeader({ alg: "RS256", typ: "JWT", kid: signer.jwk.kid })
        .sign(signer.privateKey);
    },
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
}
