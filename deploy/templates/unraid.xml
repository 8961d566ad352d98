<?xml version="1.0"?>
<Container version="2">
  <Name>portolan</Name>
  <Repository>portolan.invalid/portolan:latest</Repository>
  <Network>host</Network>
  <Shell>sh</Shell>
  <Privileged>false</Privileged>
  <Support>https://portolan.invalid/issues</Support>
  <Project>https://portolan.invalid</Project>
  <Overview>A DNS server that gives every container a name, such as jellyfin.home.arpa, and forwards all other queries. Configure your router or Pi-hole to forward the domain to the DNS port of this host.</Overview>
  <Category>Network:DNS</Category>
  <WebUI>http://[IP]:[PORT:5454]/</WebUI>
  <ExtraParams>--read-only --cap-drop=ALL --cap-add=CHOWN --cap-add=NET_BIND_SERVICE --cap-add=SETUID --cap-add=SETGID --security-opt=no-new-privileges:true --log-driver=json-file --log-opt=max-size=10m --log-opt=max-file=3</ExtraParams>
  <PostArgs>-conf /etc/portolan/Corefile</PostArgs>
  <Config Name="Domain" Target="DOMAIN" Default="home.arpa" Mode="" Description="Each container is named CONTAINER.DOMAIN." Type="Variable" Display="always" Required="false" Mask="false">home.arpa</Config>
  <Config Name="DNS port" Target="DNS_PORT" Default="54" Mode="" Description="The UDP and TCP port on which Portolan answers DNS queries." Type="Variable" Display="always" Required="false" Mask="false">54</Config>
  <Config Name="Upstreams" Target="UPSTREAMS" Default="" Mode="" Description="Leave this empty, and choose the upstream DNS servers in the console. Servers that you enter here win over that choice." Type="Variable" Display="advanced" Required="false" Mask="false"></Config>
  <Config Name="Host address" Target="HOSTIP" Default="" Mode="" Description="The IP address that container names point to. Leave it empty to detect it." Type="Variable" Display="always" Required="false" Mask="false"></Config>
  <Config Name="Version port" Target="COREDNS_VERSION_PORT" Default="off" Mode="" Description="The port of /version, or off." Type="Variable" Display="advanced" Required="false" Mask="false">off</Config>
  <Config Name="Hosts files" Target="/etc/hosts.d" Default="/mnt/user/appdata/portolan/hosts.d" Mode="ro" Description="Every file in this directory is read as a hosts file." Type="Path" Display="always" Required="true" Mask="false">/mnt/user/appdata/portolan/hosts.d</Config>
  <Config Name="State" Target="/var/lib/portolan" Default="/mnt/user/appdata/portolan/state" Mode="rw" Description="The settings, downloaded block lists and the query log are kept here." Type="Path" Display="always" Required="true" Mask="false">/mnt/user/appdata/portolan/state</Config>
  <Config Name="Docker socket" Target="/var/run/docker.sock" Default="/var/run/docker.sock" Mode="ro" Description="Portolan reads the list of containers from this socket." Type="Path" Display="advanced" Required="true" Mask="false">/var/run/docker.sock</Config>
</Container>
