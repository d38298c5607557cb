// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets up the sign-in page, its gRPC services and SSO from the configuration. @module */

import { CA_PATH, loginArguments } from "../../access/sign_in/ca_fingerprint.ts";
import { browserReply, redirect } from "../../access/sign_in/browser.ts";
import { Links } from "../../access/sign_in/links.ts";
import { createOidcProvider } from "../../access/sign_in/oidc.ts";
import { createPages } from "../../access/sign_in/pages.ts";
import { forgetRemovedPeople } from "../../access/sign_in/people.ts";
import type { IdentityProvider } from "../../access/sign_in/provider.ts";
import { createSamlProvider } from "../../access/sign_in/saml.ts";
import { createSignInServices } from "../../access/sign_in/services.ts";
import type { SignInContext } from "../../access/sign_in/site.ts";
import { createBearerTokenService } from "../../access/tokens/service.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { createReloadingClient, type ReloadingClient } from "../../lib/base/http_client.ts";
import { Secret } from "../../lib/base/redact.ts";
import { readTextFile } from "../../lib/base/text_file.ts";
import { periodic } from "../../lib/cosi/engine/reconciler.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { AuthService } from "../../proto/gen/omni/auth_pb.ts";
import { SignInService } from "../../proto/gen/batuta/sign_in_pb.ts";
import { TokenService } from "../../proto/gen/batuta/token_pb.ts";
import { rawService, type Service } from "../../lib/rpc/grpc/service.ts";
import type { HttpRoutes } from "../../lib/rpc/http1/routes.ts";
import { parseCaBundle } from "../../lib/rpc/stream/client_certificate.ts";
import { apiDirectoryOf } from "../config/api_url.ts";
import type { ApiPort } from "./api_port.ts";
import { type Context, startReconcilers } from "./context.ts";

const SWEEP_EVERY_MS = 10 * 60_000;

/** The services and routes that sign-in adds to the API port. */
export interface SignInApis {
  readonly services: readonly Service[];
  readonly http: HttpRoutes;
  /** The link that creates the first Admin; `undefined` if an Admin exists. */
  readonly adminLink: Secret | undefined;
}

/** Sets up sign-in. Throws `invalidArgument` if a file named in `auth` cannot be read. */
export function startSignIn(context: Context, apiPort: ApiPort, state: StateCore): SignInApis {
  const { config, log } = context;
  const { url, caPem, authorizer, confirmations } = apiPort;
  const { sourceUrl } = config.api;
  const forAll: HttpRoutes = {
    ...caPem && { [CA_PATH]: () => browserReply(200, "application/x-pem-file", caPem) },
    ...sourceUrl && { "/source": () => redirect(sourceUrl) },
  };
  if (!config.auth.enabled) {
    return { services: refusingServices(), http: forAll, adminLink: undefined };
  }
  const site: SignInContext = { state, url, authorizer, clock: context.clock };
  const links = new Links(site, apiDirectoryOf(config));
  const loginCommand = `batuta ctl ${loginArguments(url, caPem)}`;
  const pages = createPages(site, {
    links,
    confirmations,
    localAccounts: config.auth.localAccounts,
    createUsers: config.auth.createUsers,
    provider: providerOf(context, site),
    loginCommand,
    hasUi: context.ui !== undefined,
    sourceUrl,
    log,
  });
  const sweep = periodic("access.SignInPruning", SWEEP_EVERY_MS, () => forgetRemovedPeople(state));
  startReconcilers(context, state, sweep);
  const first = links.createFirst();
  return {
    services: [
      ...createSignInServices(site, links, confirmations, loginCommand),
      createBearerTokenService(site, config.auth.maxServiceKeyLifetime),
    ],
    http: { ...pages, ...forAll },
    adminLink: first === undefined ? undefined : new Secret(first),
  };
}

function refusingServices(): Service[] {
  const unary = (): never => {
    throw new CodedError(
      "failedPrecondition",
      "This server has no accounts (auth.enabled is false): call it without a login or an identity",
    );
  };
  return [AuthService, SignInService, TokenService].map(({ typeName, methods }) =>
    rawService(typeName, Object.fromEntries(methods.map(({ name }) => [name, { unary }])))
  );
}

function readSetting(key: string, path: string | undefined): string | undefined {
  try {
    return path && readTextFile(path).trim();
  } catch (error) {
    // Omit the path: the user may have put the secret itself under this key.
    const message = `Cannot read the file of ${key}: ${(error as Error).name}`;
    throw new CodedError("invalidArgument", message);
  }
}

function clientOf({ config, cleanup, log }: Context, protocol: "oidc" | "saml"): ReloadingClient {
  const key = `auth.${protocol}.certificateAuthority`;
  const path = config.auth[protocol].certificateAuthority;
  const read = (text: string): string => {
    const caCerts = parseCaBundle(text).map(String);
    if (caCerts.length > 0) return caCerts.join("\n");
    throw new CodedError("invalidArgument", `Cannot use ${key}: it contains no PEM certificate`);
  };
  // Its error omits the path.
  readSetting(key, path);
  return cleanup.use(createReloadingClient(path, { read, log }));
}

function providerOf(context: Context, site: SignInContext): IdentityProvider | undefined {
  const { oidc, saml } = context.config.auth;
  if (saml.url !== undefined || saml.metadata !== undefined) {
    const metadataXml = readSetting("auth.saml.metadata", saml.metadata);
    return createSamlProvider({ ...saml, metadataXml, client: clientOf(context, "saml") }, site);
  }
  const { issuer, clientId } = oidc;
  if (issuer === undefined || clientId === undefined) return undefined;
  const secret = readSetting("auth.oidc.clientSecretFile", oidc.clientSecretFile);
  const client = clientOf(context, "oidc");
  const clientSecret = secret === undefined ? undefined : new Secret(secret);
  return createOidcProvider({ ...oidc, issuer, clientId, clientSecret, client }, site);
}
