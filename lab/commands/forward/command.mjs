/** @type {import('../command.ts').Command} */
export default {
  details: 'Listens on 127.0.0.1 and ::1 until Ctrl-C, for clients and browsers. Needs only SSH.',
  uses: ['inventory', 'json', 'verbose'],
  rest: { name: 'port', help: '[LOCAL:][HOST:|NAMESPACE/SERVICE:]PORT; below 1024, LOCAL defaults to PORT + 8000' },
  extraOptions: [
    { flags: '--background', help: 'keep forwarding without a terminal; stop ends it, and up starts it again' },
    { flags: '--stop', help: 'end the one in the background for good' },
    { flags: '--skip-taken', help: 'only warn of a local port in use, and forward it once it is free' },
  ],
  examples: [
    '                    all NodePorts under their own numbers, and ingress as 8080 and 8443',
    '--background        the same without a terminal; pages are at http://NAME.localhost:8800',
    '9000:30080          one NodePort, as local port 9000',
    '9000:shop/web:80    port 80 of the Service web in the namespace shop',
    'worker1:9100        a port of a host',
  ],
  exits: [0, 64, 65, 69, 70, 130],
  async run({ options: { rest, extra }, onLab }) {
    const { needAnyHost } = await import('../../steps/access/login.ts')
    const { forward, forwardInBackground, stopForward } = await import('./forward.ts')
    const { background, stop, skipTaken } = extra
    return onLab({ readOnly: true }, () =>
      stop
        ? [stopForward({ hasOtherArguments: background === true || rest.length > 0 })]
        : [needAnyHost(), background ? forwardInBackground(rest) : forward(rest, { skipTaken: skipTaken === true })],
    )
  },
}
