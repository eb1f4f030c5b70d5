<!-- Alluxio's master, worker, client and local under-store, for `assemble`. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>stormglass</groupId>
  <artifactId>alluxio</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency>
      <groupId>org.alluxio</groupId>
      <artifactId>alluxio-minicluster</artifactId>
      <version>${alluxio.version}</version>
      <exclusions>
        <exclusion><groupId>org.glassfish</groupId><artifactId>javax.el</artifactId></exclusion>
        <exclusion><groupId>org.alluxio</groupId><artifactId>alluxio-job-server</artifactId></exclusion>
        <exclusion><groupId>org.alluxio</groupId><artifactId>alluxio-core-server-proxy</artifactId></exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
