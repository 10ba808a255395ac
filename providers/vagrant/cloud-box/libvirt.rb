# If libvirt refuses a new domain, as it does without KVM, `vagrant destroy` removes only its first disk. The second,
# with cloud-init's seed, would then make every later `vagrant up` fail.
Vagrant.configure('2') do |config|
  config.trigger.after :destroy do |trigger|
    trigger.ruby do |_, machine|
      settings = machine.provider_config
      libvirt = machine.provider.driver.connection.client
      next unless libvirt.list_storage_pools.include?(settings.storage_pool_name)

      pool = libvirt.lookup_storage_pool_by_name(settings.storage_pool_name)
      root, seed = ['', '_1'].map { |suffix| "#{settings.default_prefix}#{machine.name}#{suffix}.img" }
      pool.lookup_volume_by_name(seed).delete if pool.list_volumes & [root, seed] == [seed]
    end
  end
end
