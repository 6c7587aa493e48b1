// The viewer's token. It is kept for this tab, or for the browser if the viewer asks, and never in a cookie or URL.

// Services behind different path prefixes share an origin, and so its storage.
const KEY = `slimjobs.token ${location.pathname}`;

export const storedToken = () => sessionStorage.getItem(KEY) ?? localStorage.getItem(KEY);

export function forgetToken() {
  sessionStorage.removeItem(KEY);
  localStorage.removeItem(KEY);
}

export function storeToken(token, isLasting) {
  forgetToken();
  (isLasting ? localStorage : sessionStorage).setItem(KEY, token);
}
