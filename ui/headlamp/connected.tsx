// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Embeds `ui/core` components in a Headlamp page, using Headlamp's theme and router and the stored
 * login.
 *
 * @module
 */

import { type ReactNode, useEffect, useLayoutEffect, useMemo } from "react";
import { codeOf, formatError } from "../../lib/base/errors.ts";
import { createCell } from "../core/connection/store.ts";
import { createHost, useStore } from "../core/hooks/host.ts";
import { Button } from "../core/parts/button.tsx";
import { Text } from "../core/parts/text.tsx";
import { Root } from "../core/root/root.tsx";
import { ConnectForm } from "./connect_form.tsx";
import { saveLogin, storedLogin } from "./stored_login.ts";
import { type Login, logOut, transportOf } from "./login.ts";
import { pluginLib } from "./plugin_lib.ts";

/** The URL prefix of the plugin's pages in Headlamp. */
export const PREFIX = "/batuta";

/** The views that the plugin renders. Other links open the server's web interface. */
const SHOWN_HERE = /^\/(?:machines)?(?:\?|$)/;

interface Props {
  /** The path of a full-page view. Undefined for a section inside a Headlamp page. */
  path?: string;
  children?: ReactNode;
}

/** Renders its children after login, and the connect form before. */
export function Connected(props: Props) {
  const last = useStore(storedLogin);
  const className = `plugin ${pluginLib.MuiMaterial.useTheme().palette.mode} ${
    props.path ? "plugin-page" : ""
  }`;
  if (last === undefined) return null;
  if (last.login !== undefined) {
    return <LoggedIn {...props} login={last.login} className={className} />;
  }
  return (
    <div className={`batuta ${className}`}>
      <ConnectForm last={last} />
    </div>
  );
}

function LoggedIn(
  { path, children, login, className }: Props & { login: Login; className: string },
) {
  const { url, key } = login;
  const history = pluginLib.ReactRouter.useHistory();
  const { search } = pluginLib.ReactRouter.useLocation();
  const here = path === undefined ? "" : path + search;
  const address = useMemo(() => createCell(here), []);
  useLayoutEffect(() => address.set(here), [here]);
  const host = useMemo(() =>
    createHost({
      baseUrl: url,
      transport: transportOf(login),
      address,
      href: (to) =>
        SHOWN_HERE.test(to) ? history.createHref({ pathname: PREFIX }) + to : `${url}/ui${to}`,
      navigate(to, { replace = false } = {}) {
        if (replace) address.set(to);
        if (SHOWN_HERE.test(to)) history[replace ? "replace" : "push"](PREFIX + to);
        else if (!replace) open(`${url}/ui${to}`, "_blank", "noreferrer");
      },
    }), [login]);
  // A section takes no shortcuts: the keys belong to the Headlamp page around it.
  useLayoutEffect(() => {
    host.keyboard.choices.set({ hasLetters: path !== undefined, instead: {} });
  }, [host]);
  const { error } = useStore(host.live.link);
  useEffect(() => {
    if (codeOf(error) === "unauthenticated") void saveLogin({ url, problem: formatError(error) });
  }, [error]);
  // The only copy of the key is deleted here, so it is unusable even if the revocation fails.
  const leave = () => saveLogin({ url }).then(() => logOut(login)).catch(() => {});
  return (
    <Root host={host} className={className}>
      {children}
      {path && (
        <div className="row end muted plugin-foot">
          {key && <Text value={key.identity} />}
          <a href={`${url}/ui${here}`} target="_blank" rel="noreferrer">{new URL(url).host}</a>
          <Button kind="quiet" label="Disconnect" run={leave} />
        </div>
      )}
    </Root>
  );
}
