import { buildProvisioner } from '../support/manifests/provisioner.ts'

if (process.argv.includes('--provisioner')) await buildProvisioner()
