// Finds credentials in text. Pure.

/** The token in a pasted text: the text is the token itself, or a kubeconfig that contains one. */
export function tokenIn(text) {
  const found = /^\s*token:\s*["']?([^\s"']+)/m.exec(text)?.[1];
  if (found) return { token: found };
  if (/^\s*client-certificate/m.test(text)) {
    return { problem: 'This kubeconfig contains a client certificate, which web pages cannot use. Create a token with it, or import the certificate into the browser.' };
  }
  const token = text.trim().replace(/^Bearer\s+/i, '');
  return /^[\x21-\x7e]+$/.test(token) ? { token } : { problem: 'A token is a single word.' };
}
