Vagrant.configure('2') do |config|
  config.vm.provider 'virtualbox' do |virtualbox|
    virtualbox.check_guest_additions = false
    # The image's console is the first serial port.
    virtualbox.customize ['modifyvm', :id, '--uart1', '0x3F8', '4', '--uartmode1', 'file', File::NULL]
  end
end
