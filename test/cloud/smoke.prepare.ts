/** Installs moto. */
import { startMoto } from '../support/ec2/moto.ts'

await (await startMoto()).stop()
